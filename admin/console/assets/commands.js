// Shows the command line of each form that changes something.
"use strict";

{
  const typingMillis = 250;

  /**
   * @param {Element} parent
   * @param {string} command
   */
  const show = (parent, command) => {
    const template = /** @type {HTMLTemplateElement} */ (document.querySelector("#command"));
    if (!parent.querySelector(".command")) parent.append(template.content.cloneNode(true));
    /** @type {Element} */ (parent.querySelector(".command code")).textContent = command;
    /** @type {HTMLElement} */ (parent.querySelector(".command")).hidden = !command;
  };

  /**
   * Returns "" if the broker does not respond.
   * @param {HTMLFormElement} form
   * @returns {Promise<string>}
   */
  const commandOf = async form => {
    const address = new URL(form.getAttribute("action") ?? "", location.href), body = new URLSearchParams();
    address.pathname = address.pathname.replace(/ui\/([^/]+)$/, "v1/console/$1/command");
    new FormData(form).forEach((value, name) => body.append(name, String(value)));
    form.querySelectorAll("input[type=password]").forEach(field => body.delete(field.getAttribute("name") ?? ""));
    try {
      const response = await fetch(address, { method: "POST", body, headers: { "Ringlog-Poll": "1" } });
      return (await response.json()).data.command ?? "";
    } catch {
      return "";
    }
  };

  /**
   * @param {EventTarget | null} target
   * @returns {target is HTMLFormElement}
   */
  const changes = target => target instanceof HTMLFormElement && target.matches("main form[method=post]");

  /** @type {WeakMap<HTMLFormElement, number>} */
  const timers = new WeakMap();

  /**
   * @param {HTMLFormElement} form
   * @param {number} millis
   */
  const preview = (form, millis) => {
    if (form.closest("td, [data-live]")) return;
    clearTimeout(timers.get(form));
    const timer = window.setTimeout(async () => {
      const command = await commandOf(form);
      if (timers.get(form) === timer) show(form, command);
    }, millis);
    timers.set(form, timer);
  };

  for (const type of ["input", "change"]) {
    addEventListener(type, event => {
      const form = /** @type {HTMLInputElement} */ (event.target).form;
      if (changes(form)) preview(form, typingMillis);
    });
  }
  for (const form of document.forms) if (changes(form)) preview(form, 0);

  addEventListener("click", async ({ target }) => {
    if (!(target instanceof Element) || !target.matches(".command button")) return;
    const code = /** @type {Element} */ (target.parentElement?.querySelector("code"));
    getSelection()?.selectAllChildren(code);
    try {
      await navigator.clipboard.writeText(code.textContent ?? "");
    } catch {
      document.execCommand("copy"); // there is no clipboard API over plain HTTP
    }
  });
}
