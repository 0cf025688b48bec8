/** Maps the paths under `/console` to pages. */

import { html } from "./core/html.js";
import { pathSegments, ROOT } from "./core/router.js";
import { AclsPage } from "./pages/acls.js";
import { ActivityPage } from "./pages/activity.js";
import { BackupPage } from "./pages/backup.js";
import { BrokerPage, BrokersPage } from "./pages/brokers.js";
import { ClientPage, ClientsPage } from "./pages/clients.js";
import { GroupPage } from "./pages/group.js";
import { GroupsPage } from "./pages/groups.js";
import { MetadataLogPage } from "./pages/metadata-log.js";
import { MirrorPage } from "./pages/mirror.js";
import { MirrorsPage } from "./pages/mirrors.js";
import { OverviewPage } from "./pages/overview.js";
import { QueuePage } from "./pages/queue.js";
import { QueuesPage } from "./pages/queues.js";
import { QuorumPage } from "./pages/quorum.js";
import { QuotasPage } from "./pages/quotas.js";
import { ReassignmentsPage } from "./pages/reassignments.js";
import { RebalancePage } from "./pages/rebalance.js";
import { SubjectPage } from "./pages/subject.js";
import { SubjectsPage } from "./pages/subjects.js";
import { TopicPage } from "./pages/topic.js";
import { TopicsPage } from "./pages/topics.js";
import { UsersPage } from "./pages/users.js";
import { Empty, Page } from "./ui/layout.js";

/**
 * A `*` matches one segment, which the page receives as `name`.
 * @type {[pattern: string, page: Function, tab?: string][]}
 */
const ROUTES = [
  ["", OverviewPage],
  ["activity", ActivityPage],
  ["clients", ClientsPage],
  ["clients/*", ClientPage],
  ["topics", TopicsPage],
  ["topics/*", TopicPage, "partitions"],
  ["topics/*/records", TopicPage, "records"],
  ["topics/*/settings", TopicPage, "settings"],
  ["topics/*/consumers", TopicPage, "consumers"],
  ["topics/*/acls", TopicPage, "acls"],
  ["groups", GroupsPage],
  ["groups/*", GroupPage],
  ["queues", QueuesPage],
  ["queues/*", QueuePage, "progress"],
  ["queues/*/settings", QueuePage, "settings"],
  ["schemas", SubjectsPage],
  ["schemas/*", SubjectPage],
  ["brokers", BrokersPage],
  ["brokers/*", BrokerPage],
  ["reassignments", ReassignmentsPage],
  ["rebalance", RebalancePage],
  ["mirrors", MirrorsPage],
  ["mirrors/*", MirrorPage],
  ["backup", BackupPage],
  ["quorum", QuorumPage],
  ["metadata-log", MetadataLogPage],
  ["users", UsersPage],
  ["acls", AclsPage],
  ["quotas", QuotasPage],
];

/** @param {string} pathname */
export function pageFor(pathname) {
  const segments = pathSegments(pathname);
  for (const [pattern, page, tab] of ROUTES) {
    const parts = pattern.split("/").filter(Boolean);
    if (parts.length === segments.length && parts.every((part, i) => part === "*" || part === segments[i])) {
      return html`<${page} key=${segments[1] ?? ""} name=${segments[1]} tab=${tab} />`;
    }
  }
  return html`<${Page} title="Page not found">
    <${Empty} icon="search" title="The console has no page at this address">
      <a class="button" href="${ROOT}/console/">Go to the overview</a>
    <//>
  <//>`;
}
