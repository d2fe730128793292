// Keeps the key of the session, and adds it to each request. The cookie is only the other half of
// the secret, since it also goes to other ports of this host; localStorage does not.
// Proxies log addresses, so the key goes in a header, or a pass that soon expires stands for it.
// This runs before the page is shown. Without it, the key stays in the address of each page.

{
  const NAME = "session-key";
  const TIMEOUT_MS = 20_000;
  const FRESH_MS = 10_000;
  const loadedAt = Date.now();
  const { item, key, pass: ownPass, resume } = document.currentScript.dataset;
  let stored = () => localStorage.getItem(item);

  const isOwn = (address) => stored() && new URL(address, location.href).origin === location.origin;
  window.keyHeader = (address = "") => (isOwn(address) ? { "X-Session-Key": stored() } : {});

  const newPass = () =>
    fetch("/session-pass", { headers: keyHeader(), signal: AbortSignal.timeout(TIMEOUT_MS) })
      .then((answer) => answer.ok && answer.text())
      .catch(() => "");

  // Resolves to the address with a pass, or as it is if the server gives none.
  window.withKey = async (address) => {
    const url = new URL(address, location.href);
    if (!isOwn(url)) return url.href;
    const isFresh = key === stored() && Math.abs(Date.now() - loadedAt) < FRESH_MS;
    const pass = isFresh ? ownPass : await newPass();
    if (pass) url.searchParams.set(NAME, pass);
    return url.href;
  };

  window.submitWithKey = async (form, name, value) => {
    const action = await withKey(form.getAttribute("action") ?? "");
    const button = Object.assign(document.createElement("input"), { type: "hidden", name: name ?? "", value });
    form.setAttribute("action", action);
    form.append(button);
    form.submit();
    button.remove();
  };

  // Synchronous, or the login form of this page would be shown meanwhile.
  const comeBack = () => {
    const request = new XMLHttpRequest();
    request.open("GET", "/session-pass", false);
    request.setRequestHeader("X-Session-Key", stored());
    request.send();
    if (request.status !== 200) return;
    const url = new URL(location.href);
    url.searchParams.set(NAME, request.responseText);
    location.replace(url);
  };

  try {
    if (key) localStorage.setItem(item, key);
    const search = location.search.replace(new RegExp(`[?&]${NAME}=\\w+$`), "");
    if (search !== location.search) history.replaceState(null, "", location.pathname + search + location.hash);
    if (resume && stored()) comeBack();
  } catch {
    stored = () => key; // the browser allows no storage
  }

  addEventListener("htmx:configRequest", ({ detail }) => Object.assign(detail.headers, keyHeader(detail.path)));
  addEventListener("submit", (event) => {
    const { target: form, submitter } = event;
    if (event.defaultPrevented || form.getAttribute("method") !== "post" || !stored()) return;
    event.preventDefault();
    submitWithKey(form, submitter?.name, submitter?.value);
  });
  // Other ways to a page, such as a bookmark or a new tab, take one more request: see `resume`.
  addEventListener("click", (event) => {
    const link = event.target.closest("a[href^='/']");
    const isPlain = !(event.ctrlKey || event.metaKey || event.shiftKey || event.altKey);
    if (!link || !isPlain || event.defaultPrevented || !stored()) return;
    event.preventDefault();
    withKey(link.href).then((address) => location.assign(address));
  });
}
