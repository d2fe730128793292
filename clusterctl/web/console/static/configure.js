// Keeps a form and its YAML in step, and what was typed from being lost: forms are sent without
// leaving the page, and stay in the tab's storage until the server has taken them.
// All texts are in configure/layout.html.

const CHECK_AFTER_MS = 600;
const FOLLOW_EVERY_MS = 2000;
const TRIES = 3;
const CHECK_TIMEOUT_MS = 20_000;
const SEND_TIMEOUT_MS = 180_000; // an apply may have to stop a group first
const ASKS_WHO_YOU_ARE = '[name="current_password"], [href="/login/oidc?afresh"]';

const headers = () => ({ "X-In-Place": "1", ...keyHeader() });
const keeping = document.getElementById("keeping");
const form = document.querySelector("form[data-keep]");
const key = `typed ${keeping.dataset.account} ${location.pathname}${location.search}`;
let queue = Promise.resolve();
let keystrokes = 0;
let timer, typingIn, isLeaving, isPressed;

function tell(news, detail = "") {
  for (const one of keeping.children) one.hidden = one.dataset.news !== news;
  keeping.querySelector("span").textContent = detail;
}

const typed = () => [...new FormData(form)].filter(([name]) => name !== "csrf");
const pageOf = async (answer) => new DOMParser().parseFromString(await answer.text(), "text/html");

function remember() {
  sessionStorage.setItem(key, JSON.stringify(typed()));
}

function forget() {
  isLeaving = true;
  sessionStorage.removeItem(key);
}

function morph(old, fresh) {
  const callbacks = {
    // A field that was emptied stays in sight, and so does what the reader has opened.
    beforeAttributeUpdated: (name, _, how) => how !== "remove" || !["data-used", "open"].includes(name),
    beforeNodeMorphed: (node, next) => !(node.hasAttribute?.("hx-get") && node.id === next.id),
  };
  Idiomorph.morph(old, fresh.innerHTML, { morphStyle: "innerHTML", callbacks });
  htmx.process(old);
}

async function send(button, fields = typed()) {
  if (isLeaving) return;
  const sentAt = keystrokes;
  const answer = await fetch(location.href, {
    method: "POST",
    headers: headers(),
    body: new URLSearchParams([...fields, ["csrf", form.elements.csrf.value], ...(button ? [button] : [])]),
    signal: AbortSignal.timeout(button ? SEND_TIMEOUT_MS : CHECK_TIMEOUT_MS),
  });
  if (answer.headers.has("X-Next")) {
    forget();
    return location.assign(answer.headers.get("X-Next"));
  }
  if (answer.status === 401 || answer.redirected) return tell("ended");
  const page = await pageOf(answer);
  const fresh = page.getElementById(form.id);
  if (page.querySelector(ASKS_WHO_YOU_ARE)) return leaveWith(button);
  if (!fresh) return tell("failed", page.querySelector("[role=alert]")?.textContent);
  // The answer knows nothing of what was typed while it was on its way.
  if (keystrokes !== sentAt) return button && send(button);
  // It must not tidy what is still being typed, such as "1." on the way to "1.5".
  const active = document.activeElement;
  const isTidied = active === typingIn && page.getElementById(active.id)?.value !== active.value;
  if (isLeaving || (!button && active.matches(".setting *") && isTidied)) return;
  tell(null);
  morph(form, fresh);
  if (button?.[0] === "add") revealAdded(button[1]);
  if (button) form.querySelector("[role=alert]")?.scrollIntoView({ block: "center" });
  if ("checks" in form.dataset) remember();
  return true;
}

// The page that asks for the password carries the form on.
function leaveWith([name, value]) {
  forget();
  submitWithKey(form, name, value);
}

function revealAdded(name) {
  const field = document.getElementById(`field:${name}`);
  const section = field.matches(".shape-sections") ? field.querySelector(":scope > fieldset:last-of-type") : field;
  for (const one of section?.querySelectorAll(".setting") ?? []) one.dataset.used = "";
  section?.querySelector("input, select, textarea")?.focus();
}

function enqueue(work) {
  clearTimeout(timer);
  form.ariaBusy = "true";
  const mine = (queue = queue.then(work).catch(() => tell("failed")));
  return mine.then(() => mine === queue && !isLeaving && (form.ariaBusy = null));
}

async function restore(fields) {
  if ("checks" in form.dataset) {
    // The stored form may have other fields than this one, so the server draws it.
    if (!(await send(null, fields))) return;
  } else {
    const values = new URLSearchParams(fields);
    for (const input of form.querySelectorAll("input:not([type=hidden], [type=checkbox]), textarea")) {
      input.value = values.get(input.name) ?? input.value;
    }
  }
  tell("restored");
}

async function follow(part) {
  if (!document.hidden) {
    const signal = AbortSignal.timeout(CHECK_TIMEOUT_MS);
    const page = await fetch(location.href, { headers: headers(), signal }).then(pageOf).catch(() => null);
    const fresh = page?.getElementById(part.id);
    part.classList.toggle("old", !fresh);
    if (fresh) morph(part, fresh);
  }
  setTimeout(follow, FOLLOW_EVERY_MS, part);
}

function askAgain({ target }) {
  if (!target.matches("[hx-trigger$=again]")) return;
  target.dataset.tries = Number(target.dataset.tries ?? 0) + 1;
  if (target.dataset.tries < TRIES) setTimeout(htmx.trigger, FOLLOW_EVERY_MS, target, "again");
  else target.textContent = keeping.dataset.unanswered;
}

document.addEventListener("htmx:sendError", askAgain);
document.addEventListener("htmx:timeout", askAgain);
if (form) {
  const check = () => "checks" in form.dataset && enqueue(() => send());
  form.addEventListener("input", ({ target, isComposing }) => {
    keystrokes += 1;
    typingIn = target.matches("select") ? null : target;
    clearTimeout(timer);
    if (target.value && !isComposing) timer = setTimeout(check, CHECK_AFTER_MS);
    remember();
  });
  form.addEventListener("change", check);
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    // A second click must not confirm a plan that only the answer to the first one shows.
    if (isPressed) return;
    isPressed = true;
    const button = [event.submitter?.name ?? "", event.submitter?.value ?? ""];
    await enqueue(() => send(button));
    isPressed = false;
  });
  document.addEventListener("click", ({ target }) => target.closest("[data-forget]") && forget());
  window.addEventListener("pageshow", ({ persisted }) => persisted && location.reload());
  const kept = sessionStorage.getItem(key);
  if (kept) enqueue(() => restore(JSON.parse(kept)));
}
for (const part of document.querySelectorAll("[data-follow]")) setTimeout(follow, FOLLOW_EVERY_MS, part);
