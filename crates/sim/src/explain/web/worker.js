// Runs the simulator as WebAssembly in a web worker, so that the page stays responsive and can stop it.

/** The longest that one request may take. */
const REQUEST_SECONDS_MAX = 60;

/** The worker's program. It is passed as text, so it must not use anything outside of itself. */
function workerMain() {
  /** @type {{memory: WebAssembly.Memory, request_buffer: (length: number) => number, handle: () => void}} */
  let simulator;
  let panic = "";
  let reportedAt = 0;
  /** @param {number} start @param {number} length */
  const textAt = (start, length) => new TextDecoder().decode(new Uint8Array(simulator.memory.buffer, start >>> 0, length >>> 0));
  const host = {
    /** @param {number} start @param {number} length */
    respond: (start, length) => postMessage({ response: textAt(start, length) }),
    /** @param {number} start @param {number} length */
    panicked: (start, length) => (panic = textAt(start, length)),
    /** @param {number} simulated */
    progress(simulated) {
      if (performance.now() - reportedAt < 100) return;
      reportedAt = performance.now();
      postMessage({ simulated });
    },
  };
  onmessage = ({ data: { program, request } }) => {
    try {
      simulator ??= /** @type {typeof simulator} */ (new WebAssembly.Instance(program, { host }).exports);
      const bytes = new TextEncoder().encode(request);
      const start = simulator.request_buffer(bytes.length) >>> 0;
      new Uint8Array(simulator.memory.buffer).set(bytes, start);
      simulator.handle();
    } catch (error) {
      // A failed allocation aborts without a panic.
      const isOutOfMemory = !panic && /unreachable|memory/i.test(String(error));
      postMessage({ crash: isOutOfMemory ? "The run needs more than 1 GiB of memory. Make the scenario smaller." : `The simulator has crashed: ${panic || error}` });
    }
  };
}

/** An error of the simulator. `line` is the line of the scenario that it is about, if any. */
export class SimulatorError extends Error {
  /** @param {string} message @param {number | null} [line] */
  constructor(message, line) {
    super(message);
    this.line = line ?? 0;
  }
}

/** @typedef {{request: object, resolve: (answer: any) => void, reject: (error: Error) => void}} Job */

/** One worker, which answers requests in order. It is replaced after a crash or a stop. */
export class Simulator {
  /** @type {Job[]} */
  jobs = [];
  /** The simulated time that the current request has reached, in seconds. */
  simulated = 0;
  /** @type {Worker | undefined} */
  #worker;
  #deadline = 0;

  /** @param {WebAssembly.Module} program @param {() => void} onChange Called when the jobs or their progress change. */
  constructor(program, onChange) {
    this.program = program;
    this.onChange = onChange;
  }

  /** @param {object} request @returns {Promise<any>} */
  ask(request) {
    return new Promise((resolve, reject) => {
      if (this.jobs.push({ request, resolve, reject }) === 1) this.#startNext();
    });
  }

  /** Fails all requests with `reason`. @param {string} reason */
  stop(reason) {
    if (!this.jobs.length) return;
    this.#worker?.terminate();
    this.#worker = undefined;
    this.jobs.splice(0).forEach((job) => job.reject(new SimulatorError(reason)));
    this.#startNext();
  }

  #startNext() {
    clearTimeout(this.#deadline);
    this.simulated = 0;
    this.onChange();
    if (!this.jobs.length) return;
    this.#worker ??= this.#createWorker();
    this.#worker.postMessage({ program: this.program, request: JSON.stringify(this.jobs[0].request) });
    const reason = `Stopped after ${REQUEST_SECONDS_MAX} seconds. Make the scenario smaller, or run it with the \`cartwheel\` command.`;
    this.#deadline = window.setTimeout(() => this.stop(reason), REQUEST_SECONDS_MAX * 1000);
  }

  #createWorker() {
    const worker = new Worker(URL.createObjectURL(new Blob([`(${workerMain})()`], { type: "text/javascript" })));
    worker.onerror = () => this.stop("The browser could not start the simulator.");
    worker.onmessage = ({ data: { simulated, crash, response } }) => {
      if (crash) return this.stop(crash);
      if (response === undefined) {
        this.simulated = simulated;
        return this.onChange();
      }
      const job = this.jobs.shift();
      const { ok, error, line } = JSON.parse(response);
      if (error) job?.reject(new SimulatorError(error, line));
      else job?.resolve(ok);
      this.#startNext();
    };
    return worker;
  }
}
