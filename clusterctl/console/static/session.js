// Keeps the key of the session, and adds it to each request. The cookie is only the other half of
// the secret, since it also goes to other ports of this host; localStorage does not.
// This runs before the page is shown. Without it, the key stays in the address of each page.

{
  const NAME = "session-key";
  const { item, key, resume } = document.currentScript.dataset;
  let stored = () => localStorage.getItem(item);

  window.withKey = (address) => {
    const url = new URL(address, location.href);
    if (url.origin === location.origin && stored()) url.searchParams.set(NAME, stored());
    return url.href;
  };
  window.addKeyTo = (form) => form.setAttribute("action", withKey(form.getAttribute("action") ?? ""));

  try {
    if (key) localStorage.setItem(item, key);
    if (resume && stored()) location.replace(withKey(location.href));
    const search = location.search.replace(new RegExp(`[?&]${NAME}=\\w+$`), "");
    if (search !== location.search) history.replaceState(null, "", location.pathname + search + location.hash);
  } catch {
    stored = () => key; // the browser allows no storage
  }

  addEventListener("htmx:configRequest", ({ detail }) => (detail.path = withKey(detail.path)));
  addEventListener("submit", (event) => event.defaultPrevented || addKeyTo(event.target));
  // Other ways to a page, such as a bookmark or a new tab, take one more request: see `resume`.
  addEventListener("click", (event) => {
    const link = event.target.closest("a[href^='/']");
    const isPlain = !(event.ctrlKey || event.metaKey || event.shiftKey || event.altKey);
    if (!link || !isPlain || event.defaultPrevented || !stored()) return;
    event.preventDefault();
    location.assign(withKey(link.href));
  });
}
