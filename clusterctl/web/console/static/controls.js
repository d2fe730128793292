// Shows plans beside the page, moves through the picture with the arrow keys, and tells local
// times. Each page also works without this.

const STEPS = { ArrowUp: [-1, 0], ArrowDown: [1, 0], ArrowLeft: [0, -1], ArrowRight: [0, 1] };
const panel = document.getElementById("panel");
let opener;

function closePanel() {
  panel.replaceChildren();
  (opener?.isConnected ? opener : document.getElementById("main")).focus();
}

document.addEventListener("click", async (event) => {
  const link = event.target.closest("a[data-changes], #panel [data-close]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  if ("close" in link.dataset) return closePanel();
  if (!panel.contains(link)) opener = link;
  await htmx.ajax("GET", link.href, { source: panel, target: panel });
  panel.querySelector("h2")?.focus();
});

// A whole page, such as the login or an error, does not belong into the panel.
panel.addEventListener("htmx:beforeSwap", ({ detail }) => {
  if (!detail.serverResponse.startsWith("<!doctype")) return;
  detail.shouldSwap = false;
  location.assign(detail.xhr.responseURL);
});

document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") {
    const menu = document.querySelector(".account[open]");
    menu?.removeAttribute("open");
    menu?.querySelector("summary").focus();
    if (!menu && panel.firstChild) closePanel();
  }
  const cell = event.target.closest(".picture :is(th, td)");
  if (!cell || !(event.key in STEPS) || event.altKey || event.metaKey) return;
  const [down, right] = STEPS[event.key];
  const row = cell.closest("table").rows[cell.parentElement.rowIndex + down];
  const next = row?.cells[cell.cellIndex + right];
  if (!next) return;
  event.preventDefault();
  next.tabIndex = -1;
  ([...next.querySelectorAll("a")].find((link) => link.offsetParent) ?? next).focus();
});

document.addEventListener("pointerover", ({ target }) => {
  if (!target.dateTime) return;
  const style = { dateStyle: "medium", timeStyle: "long" };
  target.title = new Date(target.dateTime).toLocaleString(document.documentElement.lang, style);
});
