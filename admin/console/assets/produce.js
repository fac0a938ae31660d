// Suggests subjects, versions, messages and a sample in the produce form, which also works without this script.
"use strict";
(() => {
  /** @typedef {{format: string, id: number, version: number, versions: number[], messages?: string[], sample?: string, note?: string}} Schema */

  /** @param {string} name */
  const field = name => /** @type {HTMLInputElement} */ (document.querySelector(`#produce [name=${name}]`));

  /**
   * @template T
   * @param {string} link the id of the link that has the address
   * @param {Record<string, string>} parameters
   * @returns {Promise<T>}
   */
  async function load(link, parameters) {
    const address = new URL(/** @type {HTMLAnchorElement} */ (document.getElementById(link)).href);
    for (const [name, value] of Object.entries(parameters)) address.searchParams.set(name, value);
    const body = await (await fetch(address)).json();
    if (body.error) throw new Error(body.error);
    return body.data;
  }

  /** @param {HTMLInputElement} input @param {(string | number)[]} values */
  const suggest = (input, values) => input.list?.replaceChildren(...values.map(value => new Option("", String(value))));

  /** @param {string} part key or value */
  function attach(part) {
    const [text, encoding, subject, version, message] = ["", "-encoding", "-subject", "-version", "-message"].map(suffix => field(part + suffix));
    const row = /** @type {HTMLElement} */ (subject.closest(".subject"));
    const [button] = row.getElementsByTagName("button"), [status] = row.getElementsByTagName("small");
    let sample = "", latestUpdate = 0, timer = 0;

    function insertSample() {
      text.value = sample;
      text.dispatchEvent(new Event("input", {bubbles: true}));
    }

    /** @param {Schema} schema */
    function show(schema) {
      const untouched = text.value === "" || text.value === sample;
      suggest(version, schema.versions);
      if (!schema.note) suggest(message, schema.messages ?? []);
      message.placeholder = schema.messages?.[0] ?? "";
      message.parentElement?.toggleAttribute("hidden", schema.format !== "protobuf" && !message.value);
      status.textContent = schema.note ?? `Enter JSON for version ${schema.version} (${schema.format}, id ${schema.id}).`;
      sample = schema.sample ?? "";
      button.hidden = !sample;
      if (untouched && !(part === "value" && field("tombstone").checked)) insertSample();
    }

    async function update() {
      const current = ++latestUpdate;
      if (encoding.value !== "subject") return;
      try {
        /** @type {{subjects: {subject: string}[]}} */
        const list = await load("subjects-data", {q: subject.value});
        const names = list.subjects.map(row => row.subject);
        /** @type {Schema | undefined} */
        const schema = names.includes(subject.value) ? await load("schema-data", {subject: subject.value, version: version.value, message: message.value}) : undefined;
        if (current !== latestUpdate) return;
        suggest(subject, names);
        button.hidden = true;
        status.textContent = names.length ? "Choose a subject." : "No subject that you may see matches.";
        if (schema) show(schema);
      } catch (error) {
        if (current === latestUpdate && error instanceof Error) status.textContent = error.message;
      }
    }

    button.addEventListener("click", insertSample);
    row.addEventListener("input", () => {
      clearTimeout(timer);
      timer = window.setTimeout(update, 200);
    });
    encoding.addEventListener("input", () => {
      if (encoding.value === "subject" && field("topic").value) subject.value ||= `${field("topic").value}-${part}`;
      update();
    });
    update();
  }

  if (field("registry")) ["key", "value"].forEach(attach);
})();
