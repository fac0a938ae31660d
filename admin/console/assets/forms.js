// Keeps what a page runs equal to what it shows. The fields of a search or a preview can be edited after the server has
// rendered its result: links that run the search then follow the fields, and changes wait for a new preview.
"use strict";

{
  const query = document.querySelector("main form:not([method=post], [data-instant])");
  const changes = [...document.querySelectorAll("main form[method=post]")];

  /** @param {Element} field */
  const isEdited = field => {
    if (field instanceof HTMLSelectElement) return field.selectedIndex !== Math.max(0, [...field.options].findIndex(option => option.defaultSelected));
    if (!(field instanceof HTMLInputElement)) return false;
    if (field.type === "checkbox") return field.checked !== field.defaultChecked;
    return field.value !== field.defaultValue.replace(/[\r\n]/g, ""); // a field drops line breaks
  };

  /**
   * Replaces the parameters of a link with the fields, except for those that its data-own attribute lists.
   * @param {HTMLAnchorElement} link
   * @param {HTMLFormElement} form
   */
  const follow = (link, form) => {
    const rendered = new URLSearchParams(link.search), parameters = addressOf(form).searchParams;
    for (const name of (link.dataset.own ?? "").split(" ")) {
      const value = rendered.get(name);
      if (value === null) parameters.delete(name); else parameters.set(name, value);
    }
    link.search = String(parameters);
  };

  if (query instanceof HTMLFormElement) {
    const warning = document.createElement("p");
    warning.className = "notice warning";
    warning.setAttribute("role", "status");
    warning.textContent = `The fields were edited, so what follows is out of date. Press “${query.querySelector("button")?.textContent}” to update it.`;

    const update = () => {
      const edited = [...query.elements].some(isEdited);
      query.toggleAttribute("data-edited", edited);
      for (const link of document.querySelectorAll("a")) if (link.matches("[data-own]")) follow(link, query);
      for (const button of changes.flatMap(form => [...form.querySelectorAll("button")])) button.disabled = edited;
      if (edited && changes.length > 0) query.after(warning); else warning.remove();
    };
    // A browser restores fields without an input event, and a search adds links while it runs.
    for (const type of ["input", "pageshow", "click", "auxclick", "contextmenu"]) addEventListener(type, update, true);
  }

  // The second click of a double click can land on the form of the next page.
  addEventListener("click", event => {
    if (event.detail > 1 && event.target instanceof HTMLButtonElement && event.target.form?.method === "post") event.preventDefault();
  });

  // A form that the user returns to makes a new change, even with the same values.
  addEventListener("pageshow", ({ persisted }) => {
    for (const field of document.querySelectorAll("input")) {
      if (persisted && field.name === "submission") field.value += ".";
    }
  });
}
