// The record list: continues a search, tails a topic, expands rows and copies text. The server renders all markup.
"use strict";

(() => {
  const tailPauseMillis = 1000, tailedRowsMax = 200, searchedRowsMax = 1000;

  /**
   * Returns an element that the template always renders.
   * @param {string} selector
   * @param {ParentNode} within
   */
  const element = (selector, within = document) => /** @type {HTMLElement} */ (within.querySelector(selector));

  /** @param {ParentNode} page */
  const rowsOf = page => [...page.querySelectorAll("#rows > .record")];

  /**
   * Keeps the reasons for unexamined records and type errors, which only the step that met them has.
   * @param {Document} page
   */
  function showErrors(page) {
    for (const id of ["#reason", "#type-error"]) page.querySelector(`${id}:empty`)?.append(document.querySelector(id)?.textContent ?? "");
    element("#errors").replaceChildren(...page.querySelectorAll("#errors > *, [role=alert]"));
  }

  /**
   * Follows the link to the next page until a page of matches has arrived. A cancelled request leaves the link as it
   * is, so resuming neither skips nor repeats a record.
   * @param {HTMLElement} section
   */
  function stream(section) {
    let latestRun = 0;
    const next = () => /** @type {HTMLAnchorElement | null} */ (section.querySelector("a[rel=next]"));
    const hasRoom = () => rowsOf(section).length < searchedRowsMax;

    /** @param {boolean} running */
    function show(running) {
      section.ariaBusy = String(running);
      element("#cancel").hidden = !running;
      element("#resume").hidden = running || !next() || !hasRoom();
    }

    /** @param {number} rowsBefore */
    async function run(rowsBefore) {
      const ticket = ++latestRun, wanted = rowsBefore + Number(section.dataset.limit);
      show(true);
      for (let link = next(); link && hasRoom() && rowsOf(section).length < wanted; link = next()) {
        const page = await load(link.href, false);
        if (ticket !== latestRun) return;
        if (page) showErrors(page);
        if (!page?.querySelector("#records")) break;
        for (const row of rowsOf(page)) { // a row that an open transaction held back is newer than the others
          element("#rows").insertBefore(row, row.matches(".late") ? section.querySelector(".record:not(.late)") : null);
        }
        for (const part of ["#status", "#ending"]) element(part).replaceWith(element(part, page));
        if (rowsOf(section).length > 0) document.querySelector("#none")?.remove();
        if (page.querySelector("[data-stalled]")) break;
      }
      show(false);
    }

    element("#cancel").addEventListener("click", () => { latestRun++; show(false); });
    element("#resume").addEventListener("click", () => run(rowsOf(section).length));
    if (section.matches("[data-stalled]")) show(false); else run(0);
  }

  /** @param {HTMLElement} section */
  function tail(section) {
    let paused = false, skipped = 0n, { tail: since = "", totals = "", topicId } = section.dataset;
    element("#pause").addEventListener("click", () => {
      paused = !paused;
      element("#pause").textContent = paused ? "Resume" : "Pause";
      element("#live").hidden = paused;
    });
    repeat(async () => {
      if (paused) return;
      const address = new URL(location.href);
      address.searchParams.set("since", since);
      address.searchParams.set("totals", totals);
      const page = await load(address.href, true);
      if (paused) return;
      const next = page?.getElementById("records"), live = next && !page?.querySelector("#errors .critical");
      element("#live").textContent = live ? "live" : "interrupted";
      element("#live").className = live ? "badge good" : "badge critical";
      if (page) showErrors(page);
      if (!page || !next) return;
      if (next.dataset.topicId !== topicId) { // the topic was created again, so its offsets start over
        topicId = next.dataset.topicId;
        since = (next.dataset.tail ?? "").replace(/-?\d+(?![\d~])/g, "0");
        return;
      }
      element("#rows").prepend(...rowsOf(page));
      for (const row of rowsOf(section).slice(tailedRowsMax)) {
        if (!row.querySelector("[aria-expanded=true]") && !getSelection()?.containsNode(row, true)) row.remove();
      }
      if (rowsOf(section).length > 0) document.querySelector("#none")?.remove();
      ({ tail: since = "", totals = "" } = next.dataset);
      skipped += BigInt(next.dataset.skipped ?? 0);
      if (skipped > 0n) element("#progress").textContent = `${skipped.toLocaleString("en")} records skipped to keep up`;
    }, tailPauseMillis);
  }

  /**
   * Shows or hides the contents of the record's page below its row.
   * @param {HTMLTableRowElement} row
   */
  async function toggle(row) {
    const button = element(".expand", row), open = button.ariaExpanded !== "true";
    button.ariaExpanded = String(open);
    if (!open) return row.nextElementSibling?.remove();
    const detail = document.createElement("tr"), cell = detail.insertCell();
    detail.className = "expanded";
    cell.colSpan = row.cells.length;
    cell.textContent = "Loading…";
    row.after(detail);
    const page = await load(/** @type {HTMLAnchorElement} */ (element("a", row)).href, false);
    cell.replaceChildren(page?.querySelector(".contents, [role=alert] p") ?? "The record could not be loaded.");
    for (const text of cell.querySelectorAll("pre")) text.scrollTop = (text.querySelector("mark")?.offsetTop ?? 0) - text.clientHeight / 2;
  }

  /** @param {Element} button */
  async function copy(button) {
    const source = element("pre", button.closest(".copyable") ?? document);
    let copied = true;
    try {
      await navigator.clipboard.writeText(source.textContent ?? "");
    } catch { // browsers offer the clipboard API only over HTTPS and on loopback
      getSelection()?.selectAllChildren(source);
      copied = document.execCommand("copy");
      if (copied) getSelection()?.removeAllRanges();
    }
    button.textContent = copied ? "Copied" : "Press Ctrl+C";
    setTimeout(() => { button.textContent = "Copy"; }, 2000);
  }

  addEventListener("click", ({ target }) => {
    if (!(target instanceof Element)) return;
    const row = target.closest("tr");
    if (target.matches(".copy-text")) copy(target);
    else if (row?.matches(".record") && !target.closest("a") && (target.matches(".expand") || getSelection()?.isCollapsed)) toggle(row);
  });

  const section = document.getElementById("records");
  if (section) (section.matches("[data-tailing]") ? tail : stream)(section);
})();
