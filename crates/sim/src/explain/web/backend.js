// The simulator behind the page: the server of `cartwheel explore`, unless the playground replaces it with
// its own.

export const backend = {
  /**
   * Sends a request that `crates/lab/explorer` answers.
   * @param {string} name @param {object} question @returns {Promise<any>}
   */
  async ask(name, question) {
    const response = await fetch(name, { method: "POST", body: JSON.stringify(question) }).catch(() => {
      throw new Error("The server is not responding. Start `cartwheel explore` again, and open its new address.");
    });
    if (!response.ok) throw new Error(await response.text());
    return response.json();
  },
};

/** Makes the browser save a file. @param {string} name @param {string} text */
export function download(name, text) {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
