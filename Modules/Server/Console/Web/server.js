// Calls the server. The token stays in this tab's session storage, so no other page or port ever receives it.

export const isLoggedIn = () => sessionStorage.getItem("token") !== null;

/** The difference between the server's clock and the browser's, in milliseconds. */
let clockOffset = 0;
export const now = () => Date.now() + clockOffset;

/** Returns the reply to a call, or throws an error with the server's message. */
export async function call(name, body = {}, timeout = 0) {
  let response;
  let text;
  try {
    response = await fetch(`api/${name}`, {
      method: "POST",
      headers: { Authorization: `Bearer ${sessionStorage.getItem("token")}`, "Content-Type": "application/json" },
      body: JSON.stringify(body),
      credentials: "omit",
      signal: timeout > 0 ? AbortSignal.timeout(timeout) : undefined,
    });
    text = await response.text();
  } catch {
    const doubt = timeout > 0 ? "" : " The request may have taken effect.";
    throw new Error(`The console's server does not respond.${doubt}`);
  }
  if (response.status === 401) sessionStorage.removeItem("token");
  if (!response.ok) throw new Error(text.trim());
  const reply = JSON.parse(text);
  if (reply.now) clockOffset = reply.now / 1e6 - Date.now();
  return reply;
}

/** A call for data, which can be repeated safely. */
export const read = (name, body) => call(name, body, 20000);

export async function logIn(code) {
  sessionStorage.setItem("token", (await read("login", { code })).token);
}

export async function logOut() {
  await read("logout").catch(() => {});
  sessionStorage.removeItem("token");
}
