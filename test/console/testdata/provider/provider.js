// An identity provider with one person, ann. Usage: node provider.js HOST:PORT CONSOLE_URL CLI_URL [OPTION]...
//
//   no-refresh   it gives no refresh token
//   no-id-token  a refresh gives no ID token
//   lasting      an ID token lasts an hour, and not a few seconds
//   admin        she is in the group admins, and not in support
//
// POST /leave takes her out of her group, and GET /visits counts the sign-ins that browsers have begun.
// The pages are its own, because the library's pages load a font from the web.
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { createServer } from "node:http";
import Provider from "oidc-provider";

const [address, consoleUrl, cliUrl, ...options] = process.argv.slice(2);
const noRefresh = options.includes("no-refresh");
// Its clock is behind by most of a node's leeway, so that a test need not wait a minute for a token to be refused.
const behind = 55;
const realNow = Date.now;
Date.now = () => realNow() - behind * 1000;

let groups = [options.includes("admin") ? "admins" : "support"];
let visits = 0;
const page = (body) => `<!doctype html><html lang="en"><title>Provider</title>${body}</html>`;
const key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" });
const grants = ["authorization_code", "refresh_token"];

const provider = new Provider(`http://${address}`, {
  clients: [
    { client_id: "console", client_secret: "console-secret", redirect_uris: [consoleUrl], grant_types: grants },
    {
      client_id: "cli",
      application_type: "native",
      token_endpoint_auth_method: "none",
      redirect_uris: [cliUrl],
      grant_types: [...grants, "urn:ietf:params:oauth:grant-type:device_code"],
    },
  ],
  jwks: { keys: [key] },
  cookies: { keys: [randomUUID()] },
  claims: { email: ["email", "email_verified"], groups: ["groups"] },
  conformIdTokenClaims: false,
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, email: "ann@example.com", email_verified: true, groups }),
  }),
  issueRefreshToken: () => !noRefresh,
  rotateRefreshToken: true,
  ttl: { IdToken: options.includes("lasting") ? 3600 : noRefresh ? 4 : behind + 4 },
  renderError: (context, { error }) => (context.body = page(`<p>${error}</p>`)),
  features: {
    devInteractions: { enabled: false },
    revocation: { enabled: true },
    deviceFlow: {
      enabled: true,
      userCodeConfirmSource: (context, form) =>
        (context.body = page(`${form}<button form="op.deviceConfirmForm">Confirm</button>`)),
      successSource: (context) => (context.body = page("<p>Device Login Successful</p>")),
    },
  },
});

provider.use(async (context, next) => {
  await next();
  if (options.includes("no-id-token") && context.oidc?.params?.grant_type === "refresh_token") delete context.body.id_token;
});

async function interact(request, response) {
  const { params } = await provider.interactionDetails(request, response);
  if (request.method === "GET") {
    response.setHeader("content-type", "text/html");
    return response.end(page('<form method="post"><button>Sign In</button></form>'));
  }
  const grant = new provider.Grant({ accountId: "ann", clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  const result = { login: { accountId: "ann" }, consent: { grantId: await grant.save() } };
  return provider.interactionFinished(request, response, result);
}

const serve = provider.callback();
const [host, port] = address.split(":");
createServer((request, response) => {
  if (request.url.startsWith("/interaction/")) return interact(request, response).catch(() => response.end("It has ended."));
  if (request.url.startsWith("/auth?")) visits++;
  if (request.url === "/visits") return response.end(JSON.stringify({ visits }));
  if (request.url !== "/leave") return serve(request, response);
  groups = [];
  return response.end();
}).listen(Number(port), host);
