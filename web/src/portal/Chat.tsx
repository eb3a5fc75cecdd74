import { useContext } from "preact/hooks";
import type { Destination } from "../api/schema";
import { Card } from "../ui/layout";
import { Link } from "./session";

/** `urls` matches the URLs of the service's webhooks, and `help` says where a customer gets one. */
export const chats: Record<string, { urls: RegExp; example: string; help: string }> = {
  slack: {
    urls: /^https:\/\/hooks\.slack(-gov)?\.com\/services\//i,
    example: "https://hooks.slack.com/services/…",
    help: "At api.slack.com/apps, create an app, turn on Incoming Webhooks, and add a webhook for the channel.",
  },
  teams: {
    urls: /^https:\/\/[^/]+\.(logic\.azure\.(com|us|cn)|api\.(powerplatform\.com|appsplatform\.us|(gov|high)\.powerplatform\.microsoft\.us|powerplatform\.partner\.microsoftonline\.cn))(:443)?\/(.+\/)?workflows\/|^https:\/\/([^/]+\.webhook|outlook)\.office(365)?\.(com|us)\/webhook(b2)?\//i,
    example: "https://….api.powerplatform.com/…",
    help: "In the channel's menu, open Workflows, and add one that posts webhook requests from anyone.",
  },
  discord: {
    urls: /^https:\/\/(\w+\.)?discord(app)?\.com\/api\/(v\d+\/)?webhooks\/\d+\/[^/]+\/?$/i,
    example: "https://discord.com/api/webhooks/…",
    help: "In the channel's settings, open Integrations, create a webhook, and copy its URL.",
  },
};

export const isChat = (endpoint?: Destination) => Boolean(endpoint?.http?.format);

/** What a channel would show for the example of each type. A stream's own types have no example. */
export function ChatPreview({ types }: { types: string[] }) {
  const { previews } = useContext(Link);
  const shown = types.filter((type) => Object.hasOwn(previews, type));
  if (!shown.length) return null;
  return (
    <Card title="Preview" aside={<small>With example data</small>} padded>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a long list scrolls, and the keyboard must reach it */}
      <ul class="event-types previews" aria-label="Preview" tabIndex={0}>
        {shown.map((type) => (
          <li key={type}>
            <small>{type}</small>
            <p class="breakable">{previews[type]}</p>
          </li>
        ))}
      </ul>
    </Card>
  );
}
