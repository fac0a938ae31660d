// "Select all" in the lists of dead jobs and dead letters. It takes the entries that a re-drive would accept.
"use strict";
document.querySelectorAll(".select-all").forEach(all => {
  if (!(all instanceof HTMLInputElement) || !all.form || !all.parentElement) return;
  const inputs = [...all.form.querySelectorAll("input")];
  const letters = inputs.filter(input => input.name === "source");
  const again = inputs.find(input => input.name === "again");

  /** @param {HTMLInputElement} letter @returns {boolean} */
  const eligible = letter => {
    const state = letter.dataset.state || "dead";
    return again?.checked ? state !== "expired" : state === "dead";
  };

  /** @returns {void} */
  const update = () => {
    const candidates = letters.filter(eligible);
    all.disabled = candidates.length === 0;
    all.checked = !all.disabled && candidates.every(letter => letter.checked);
    all.indeterminate = !all.checked && letters.some(letter => letter.checked);
  };

  all.addEventListener("input", () => {
    for (const letter of letters) letter.checked = all.checked && eligible(letter);
  });
  all.form.addEventListener("change", update);
  all.parentElement.hidden = false;
  update();
});
