// Two devices change one shopping cart at the same time, without knowing of each other. See examples/README.md.
//
//     node shopping_cart.js [--set] [HOST:PORT ...]
'use strict';

const { promisify } = require('util');
const { Client, Commands } = require('basho-riak-client');

async function main() {
    const args = process.argv.slice(2);
    let nodes = args.filter((arg) => !arg.startsWith('-'));
    if (nodes.length === 0) nodes = ['127.0.0.1:8087', '127.0.0.1:8097'];
    // Each device has its own client, which connects to its own node.
    const phone = await connect(nodes[0]);
    const laptop = await connect(nodes[nodes.length - 1]);
    await (args.includes('--set') ? withASet(phone, laptop) : withSiblings(phone, laptop));
    await promisify(phone.stop).call(phone);
    await promisify(laptop.stop).call(laptop);
}

function connect(node) {
    return new Promise((resolve, reject) => {
        new Client([node], (error, client) => (error ? reject(error) : resolve(client)));
    });
}

/** Runs a command of the client, and returns a promise. */
function ask(client, command, options) {
    return promisify(client[command]).call(client, options);
}

/** The store does not interpret the cart. Each reader has to merge the versions that others have written. */
async function withSiblings(phone, laptop) {
    await ask(phone, 'deleteValue', { bucket: 'carts', key: 'alice' });
    // Milk and bread are in the cart, and both devices see them.
    await write(phone, ['milk', 'bread']);
    const onPhone = await read(phone);
    const onLaptop = await read(laptop);
    show('both devices see', onPhone);

    // At the same time, the phone adds eggs, and the laptop removes the milk and adds tea. Each write replaces what its device has
    // read. Neither device has seen the write of the other.
    await write(phone, [...merged(onPhone), 'eggs'], onPhone.vclock);
    await write(laptop, [...merged(onLaptop), 'tea'].filter((item) => item !== 'milk'), onLaptop.vclock);

    // Both writes were accepted, and neither is lost.
    const conflict = await read(phone);
    show('siblings', conflict);

    // The next reader merges the siblings, and replaces them by one cart. Added items are never lost, but removed items can come
    // back: in a union of carts, nothing shows that the milk was removed. A set remembers this, see --set.
    await write(phone, merged(conflict), conflict.vclock);
    show('merged', await read(laptop));
}

/** Returns all versions of the cart, and their context. */
async function read(client) {
    const { values } = await ask(client, 'fetchValue', { bucket: 'carts', key: 'alice', convertToJs: true });
    const carts = values.filter((version) => !version.isTombstone).map((version) => version.value);
    return { carts, vclock: values.length > 0 ? values[0].getVClock() : undefined };
}

async function write(client, cart, vclock) {
    const value = new Commands.KV.RiakObject();
    value.setContentType('application/json');
    value.setValue(cart);
    if (vclock) value.setVClock(vclock);
    await ask(client, 'storeValue', { bucket: 'carts', key: 'alice', value });
}

/** Returns the union of all versions. */
function merged({ carts }) {
    return [...new Set(carts.flat())];
}

function show(what, { carts }) {
    carts.forEach((cart) => console.log(what.padEnd(18), [...cart].sort().join(', ')));
}

/** The cart is a set, which the store merges. */
async function withASet(phone, laptop) {
    const cart = { bucketType: 'sets', bucket: 'carts', key: 'alice' };
    await ask(phone, 'deleteValue', cart);
    await ask(phone, 'updateSet', { ...cart, additions: ['milk', 'bread'] });
    const onLaptop = await ask(laptop, 'fetchSet', cart);
    showSet('both devices see', onLaptop);

    // The devices make the same changes as above. The laptop may remove the milk, because it has seen it.
    await ask(phone, 'updateSet', { ...cart, additions: ['eggs'] });
    await ask(laptop, 'updateSet', { ...cart, context: onLaptop.context, removals: ['milk'], additions: ['tea'] });

    // There are no siblings, and the milk does not come back.
    showSet('merged', await ask(phone, 'fetchSet', cart));
}

function showSet(what, { values }) {
    console.log(what.padEnd(18), values.map(String).sort().join(', '));
}

main().catch((error) => {
    console.error(error);
    process.exit(1);
});
