// The AGENTS.md that `init` writes: the main rules for coding assistants, and an index of the installed manual.
import { existsSync } from 'node:fs'
import { dirname, join, relative, sep } from 'node:path'
import { inTurn } from '../../machine/shell-syntax.ts'
import { writeNewFile } from '../../platform/write-new-file.ts'

export const agentsFileName = 'AGENTS.md'

const installedPath = join('node_modules', 'glyn-node')

const bankCommands = `npx glyn-node send-command bank_account acc-1 DepositMoney amount:=100   # key=string, key:=JSON
npx glyn-node events bank_account acc-1
npx glyn-node query balance get id=acc-1`

/** `bank` is the example in an existing project, and `newBank` in one whose scripts `init` has written. */
const commandsWith = (checks: string) => ({
  bank: `npx glyn-node dev                     # runs a node, and reloads files when they are saved
${bankCommands}`,
  newBank: `npm run dev                           # runs a node, and reloads files when they are saved
${checks}
${bankCommands}`,
  web: `npm run dev                           # runs a node and the page in web/, and reloads files when they are saved
${checks}
npx glyn-node send-command organisation acme Add user=ann role=admin   # key=string, key:=JSON
npx glyn-node events organisation acme
npx glyn-node query portal members org=acme`,
  minimal: `npm run dev                           # runs a node that serves the page in web/, and reloads files when they are saved
${checks}
npx glyn-node send-command show premiere Reserve seat:=7   # key=string, key:=JSON
npx glyn-node events show premiere
npx glyn-node query seats list show=premiere`,
})

type Template = keyof ReturnType<typeof commandsWith>

/** Writes the guide into a project. Returns false, and changes nothing, if the project already has such a file. */
export async function writeAgentsGuide(project: string, template: Template): Promise<boolean> {
  // A web project installs a copy of its own.
  const found = template === 'bank' || template === 'newBank' ? findPackage(project) : null
  const packagePath = relative(project, found ?? join(project, installedPath))
  return await writeNewFile(join(project, agentsFileName), guide(packagePath.replaceAll(sep, '/'), template))
}

/** Searches upwards, as Node.js does, because `init my-bank` writes below the folder that has the package. */
function findPackage(directory: string): string | null {
  const candidate = join(directory, installedPath)
  if (existsSync(candidate)) return candidate
  const parent = dirname(directory)
  return parent === directory ? null : findPackage(parent)
}

function guide(packagePath: string, template: Template): string {
  const page = (title: string, path: string): string => `[${title}](${packagePath}/docs/${path})`
  const commands = commandsWith(inTurn(['npm run check', 'npm test'], ''))[template]
  return `# Working on this project

This project uses glyn-node, an event-sourcing runtime for Node.js. A command goes to an aggregate, which decides on events. The events are
stored permanently, and everything else is derived from them. Before you use a feature, read its page in the manual below: it matches the
installed version. Do not guess the API from other event-sourcing libraries.

## Layout

Each definition is the default export of one ES module. A node strips TypeScript types without checking them, so run \`tsc\` yourself.

| folder | definition | job |
| --- | --- | --- |
| \`config/aggregates\` | \`defineAggregate\` | business rules: turns commands into events |
| \`config/queries\` | \`defineQuery\` | a read model (projection) in SQLite, and its answers |
| \`config/processes\` | \`defineWorkflow\`, \`defineProcess\` | steps with an end, or a scheduled job; a state machine with timers |
| \`config/handlers\` | \`defineHandler\`, \`defineActivity\` | one side effect for each event |
| \`config/routes\` | \`defineRoute\` | HTTP handlers, such as webhooks and downloads |

Give an aggregate a schema for each type in \`commands\` and in \`events\`. Filter a reader with \`aggregates: [definition]\`.
Settings are in \`config/glyn.yaml\`. Start the name of a shared module in these folders with \`_\`.

## Commands

\`\`\`sh
${commands}
npx glyn-node status                  # says what is wrong, and what to do
\`\`\`

\`dev\` runs until it is stopped, and the other commands need it. Every command has \`--help\`, and those that read have \`--json\`.

## Rules

1. **Keep an aggregate's \`handle\` and \`apply\`, and a process manager's \`react\`, pure and synchronous.** They use no I/O, and do not mutate
   the state. Send outside data in the command. Only \`handle\` may make a random value, such as \`randomUUID()\`, which it stores in the event.
   It gets the \`time\` in its third argument, and the other two get it from the event.
2. **Return \`reject(code, message)\` when a business rule fails.** Do not throw. \`execute\` returns a rejection, so check \`outcome.type\`.
3. **Stored events never change.** \`apply\` must accept every event that was ever stored. Keep the schema of an event that is no longer
   written. To change the name or shape of an event, add an \`upcast\`. Never change an aggregate's \`type\`.
4. **Events and states are JSON.** A \`Date\` is read back as a string.
5. **A rule over several aggregates needs a group.** Give their types the same name in \`grouped\` (with several partitions, before their first event), and call
   \`group.execute\` in \`handle\`. Use \`claims\` for unique values. Do not enforce a rule with a read model, because read models lag.
6. **Retry a command with the same \`commandId\` and \`retry: true\`.** After a timeout it may have taken effect, and a new id would repeat it. Send the same data, or the id is refused.
7. **A client reads its own writes.** For the write of another client, pass \`{ after: outcome.token }\` to the query. Do not sleep.
8. **A query writes only to its \`db\`.** It is rebuilt from the first event when its file changes. Write \`create table if not exists\` in \`init\`.
9. **Queries and process instances receive causes before their effects.** Concurrent events, and those of handlers, arrive in either order.
10. **A handler can receive an event more than once.** Pass its \`idempotencyUuid\` to the service that it calls. If the answer matters, write a workflow.
11. **A workflow is replayed, so it awaits only \`flow\`.** Put all I/O into \`flow.step\`, and pass on its \`idempotencyUuid\`. For money, let the
    caller choose the run's id, and set \`giveUpAfter\`. Add or rename a step only under a new \`flow.version\`.
12. **Rename a query, workflow, handler or process manager only with \`formerly\`.** Checkpoints and timers belong to the name.
13. **Give an aggregate \`subject\` and \`personal\` before it stores personal data.** Keep such data out of ids, metadata and process managers.
    Write no erasure code: \`forget\` replaces those fields everywhere, and \`cluster.verifyErasure(subject)\` finds leaks in a test.
14. **Never edit, delete or commit the data directory** (\`data\` by default). It holds the events. Ask before you run a command that discards
    data, such as \`delete\`, \`forget\`, \`recover\` or any \`drop\`.
15. **Test rules with \`glyn-node/testing\`**, which needs no server, and end cluster tests with \`cluster.verifyQueries()\`. Before a deployment, run
    \`glyn-node check --against <deployed config>\` on the real history.

## Manual

| task | pages |
| --- | --- |
| learn | ${page('Tutorial', 'start/tutorial.md')}, ${page('A page with sign-in', 'start/tutorial-web.md')}, ${page('How it works', 'start/how-it-works.md')}, ${page('Designing an application', 'start/designing-an-application.md')}, ${page('Guarantees', 'start/guarantees.md')}, ${page('Glossary', 'reference/glossary.md')} |
| write rules | ${page('Aggregates', 'build/aggregates.md')}, ${page('Commands and retries', 'build/commands.md')}, ${page('Unique values', 'build/unique-values.md')}, ${page('Types', 'build/types.md')} |
| read data | ${page('Queries', 'build/queries.md')}, ${page('Order of events', 'build/global-order.md')}, ${page('Read models in your database', 'connect/projections.md')}, ${page('Subscriptions', 'connect/subscriptions.md')} |
| react to events | ${page('Workflows', 'build/workflows.md')}, ${page('Event handlers', 'build/handlers.md')}, ${page('Calling outside services', 'build/activities.md')}, ${page('Process managers', 'build/process-managers.md')}, ${page('Timers', 'build/timers.md')} |
| test | ${page('Testing', 'build/testing.md')}, ${page('Checking new code', 'operate/check.md')} |
| connect an application | ${page('Library', 'connect/library.md')}, ${page('HTTP', 'connect/http.md')}, ${page('Users and tenants', 'connect/users.md')}, ${page('Browsers and React', 'connect/browsers.md')}, ${page('Pages without sign-in', 'connect/tickets.md')}, ${page('Routes', 'connect/routes.md')}, ${page('Next.js and NestJS', 'connect/frameworks.md')}, ${page('Consumers', 'connect/consumers.md')} |
| change a live system | ${page('Deploying', 'operate/deploying.md')}, ${page('Versioning events', 'build/event-versions.md')}, ${page('Renaming and backfilling', 'build/changing-an-application.md#rename')}, ${page('Erasing personal data', 'build/erasure.md')} |
| fix a problem | ${page('Troubleshooting', 'runbooks/troubleshooting.md')}, ${page('Failed events', 'runbooks/failed-events.md')}, ${page('Error codes', 'reference/errors.md')} |
| look up | ${page('Command line', 'reference/cli.md')}, ${page('Settings', 'reference/settings.md')}, ${page('Limits', 'reference/limits.md')}, [Examples](${packagePath}/examples/README.md), ${page('all pages', 'README.md')} |
`
}
