// What the sweep times, in order. A case is named after its operation of the API, if it has one, and a variant follows a comma.
import assert from 'node:assert/strict'
import type { NodeApi } from '../../src/api/node-api.ts'
import type { ListInstancesOptions, ProcessInstance } from '../../src/api/readers/processes-api.ts'
import type { ControlClient } from '../../src/client/control-client.ts'
import { loanFilter, patient } from './seed.ts'

/** What a node and a client over HTTP have in common. */
export type Api = Pick<NodeApi, keyof NodeApi & keyof ControlClient>

/** The arguments of one call. Each call of a case gets other ones, so that no cache answers it. */
export interface Given {
  readonly loans: number
  readonly loan: string
  readonly member: string
  /** A loan with a dead letter. */
  readonly faulty: string
  /** A short aggregate. */
  readonly shelf: string
  /** The same calls of different cases get the same name. */
  readonly name: string
  /** 0 for the library, 1 for HTTP, and 2 for the CLI. */
  readonly turn: number
  /** The URL of the folder that has the archive and its keys. */
  readonly outside: string
  /** Makes a request, and returns the response up to its end or up to `until`. Throws unless it succeeds. */
  request(path: string, body?: object | string, until?: string): Promise<string>
}

export interface Case {
  /** Runs through the library, and through the client over HTTP. */
  readonly call?: (api: Api, given: Given) => Promise<unknown>
  /** For a route that only HTTP has. */
  readonly http?: (given: Given) => Promise<unknown>
  readonly cli?: (given: Given) => string
  /** Runs before each call, and is not timed. */
  readonly before?: (api: Api, given: Given) => Promise<unknown>
  /** The job itself is ten times as large at ten times the size. */
  readonly grows?: true
  /** The call cannot be repeated. A job that grows is not repeated either. */
  readonly once?: true
  /** Runs after the node has stopped. */
  readonly isOffline?: true
}

const grows = true
const once = true
const isOffline = true
const all = { all: true } as const
const stock = { type: 'Stock', data: { title: 'Atlas' } }
const stockLine = { type: 'shelf', command: 'Stock', data: stock.data }
const hundred = <Item>(item: (number: number) => Item): Item[] =>
  Array.from({ length: 100 }, (_, n) => item(n))
const isAtLeast = (least: number, found: number): void => assert.ok(found >= least, `${found} of ${least}`)

async function count(items: AsyncIterable<unknown>): Promise<number> {
  let found = 0
  for await (const _ of items) found += 1
  return found
}

async function first(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items) return
  assert.fail('the stream is empty')
}

/** Pulls a batch of the consumer `worker`, and ends its lease. */
async function withLease({ consumers }: Api, end: (lease: string) => Promise<void>): Promise<void> {
  const { lease } = await consumers.pull('worker', { max: 2 })
  await end(lease ?? assert.fail('the consumer has no events'))
}

/** Reads all pages. */
async function paged(page: (options: { after?: string }) => Promise<{ next: string | null }>): Promise<void> {
  for (let { next } = await page({}); next !== null;) ({ next } = await page({ after: next }))
}

/** Returns the first ten runs that match. A page may be short. */
async function listRuns(
  { processes }: Api,
  filter: ListInstancesOptions,
): Promise<readonly ProcessInstance[]> {
  const found: ProcessInstance[] = []
  await paged(async page => {
    const { instances, next } = await processes.listInstances('renewal', { ...filter, ...page, limit: 10 })
    return { next: found.push(...instances) < 10 ? next : null }
  })
  return found
}

/** Gives the long run an event. Its turns count as background work. */
const countBook = (api: Api): Promise<unknown> => api.execute('shelf', 'counted', stock)

const projection = { filter: loanFilter, progress: [] }
const receipts = { kind: 'handler', name: 'receipt' } as const

// biome-ignore format: a table with one row for each case
export const cases: Readonly<Record<string, Case>> = {
  executeCommand: { call: (api, { shelf }) => api.execute('shelf', shelf, stock), cli: ({ shelf }) => `send-command shelf ${shelf} Stock title=Atlas` },
  'executeCommand, a subject with many aggregates': { call: (api, { name }) => api.execute('loan', name, { type: 'Lend', data: { member: 'regular-0', note: '' } }) },
  'executeCommand, an aggregate with many subjects': { call: (api, { name }) => api.execute('guestbook', 'hall', { type: 'Sign', data: { guest: name } }, patient) },
  executeCommands: { http: ({ request, shelf }) => request('/v1/batch', hundred(() => JSON.stringify({ ...stockLine, id: shelf })).join('\n')), cli: () => 'send-command --batch batch.ndjson' },
  executeIndependentCommands: { http: ({ request }) => request('/v1/commands', { commands: hundred(n => ({ ...stockLine, id: `short-${n}` })) }) },
  appendEvents: { call: (api, { name }) => api.append(hundred(n => ({ aggregate: { type: 'shelf', id: `${name}-${n}` }, expectedSequence: 0, commandId: name, timeMs: Date.now(), metadata: '{}', events: [{ type: 'Stocked', version: 1, data: '{}' }] }))) },
  getAggregate: { call: (api, { loan }) => api.loadAggregate('loan', loan), cli: ({ loan }) => `state loan ${loan}` },
  'getAggregate, an earlier state of a long one': { grows, call: async (api, { loans }) => assert.deepEqual((await api.loadAggregate('shelf', 'long', { at: loans, ...patient })).state, { books: loans }), cli: ({ loans }) => `state shelf long --at ${loans}` },
  getAggregateEvents: { call: (api, { loan }) => api.loadEvents('loan', loan), cli: ({ loan }) => `events loan ${loan}` },
  'getAggregateEvents, long and encrypted': { grows, call: async (api, { loans }) => isAtLeast(loans, (await api.loadEvents('guestbook', 'hall', { limit: loans, ...patient })).length), cli: () => 'events guestbook hall --json' },
  getSnapshot: { call: api => api.latestSnapshot('guestbook', 'hall'), cli: () => 'snapshot guestbook hall' },
  'getAggregateStats, which adds up the bytes of a long one': { grows, call: api => api.aggregateStats('shelf', 'long'), cli: () => 'stats shelf long' },
  explainAggregate: { call: (api, { loan }) => api.explain('loan', loan), cli: ({ loan }) => `explain loan ${loan}` },
  rebuildSnapshots: { grows, call: api => api.rebuildSnapshots('guestbook'), cli: () => 'snapshot rebuild guestbook' },
  claims: { grows, cli: () => 'claims loan' },
  find: { call: (api, { shelf }) => api.find(shelf) },
  getStory: { call: (api, { loan }) => api.story(`loan/${loan}`, patient), cli: ({ loan }) => `story loan ${loan}` },
  streamEvents: { grows, call: async (api, { loans }) => isAtLeast(4 * loans, await count(api.subscribe({ from: 'start', until: 'now' }))), cli: () => 'events --json' },
  'streamEvents, the first one': { call: api => first(api.subscribe({ from: 'start' })) },
  getHeads: { call: api => api.heads() },

  getQueries: { call: api => api.queries.list(), cli: () => 'queries' },
  askQuery: { http: ({ request, loan }) => request(`/v1/queries/loans/get?id=${loan}`) },
  askQueryWithJson: { call: (api, { loan }) => api.query('loans', 'get', { id: loan }), cli: ({ loan }) => `query loans get id=${loan}` },
  'query --at': { grows, cli: ({ shelf }) => `query shelves get id=${shelf} --at ${new Date().toISOString()}` },
  selectFromQuery: { call: api => api.queries.sql('loans', 'select * from loans limit 10'), cli: () => "sql loans 'select * from loans limit 10'" },
  'sql --events': { grows, cli: () => "sql --events 'select count(*) from events'" },
  watchQuery: { call: (api, { loan }) => first(api.watch('loans', 'get', { id: loan })) },
  watchQueries: { http: ({ request, loan }) => request('/v1/watches', { watches: [{ name: 'loans', question: 'get', parameters: JSON.stringify({ id: loan }) }] }, loan) },
  publishMessage: { call: api => api.publish({ type: 'Opened' }), cli: () => 'publish Opened' },
  getSubscribers: { call: api => api.subscribers(), cli: () => 'subscribers' },
  pauseQuery: { before: api => api.queries.resume('loans'), call: api => api.queries.pause('loans'), cli: () => 'queries pause loans' },
  resumeQuery: { before: api => api.queries.pause('loans'), call: api => api.queries.resume('loans'), cli: () => 'queries resume loans' },
  verifyQuery: { grows, call: api => api.queries.verify('shelves', { wait: true, ...patient }), cli: () => 'queries verify shelves' },
  getQueryVerification: { call: api => api.queries.verification('shelves') },
  rebuildQuery: { grows, call: api => api.queries.rebuild('loans'), cli: () => 'queries rebuild loans' },
  getParked: { call: api => api.queries.parked('loans', { limit: 10 }), cli: () => 'queries parked loans --limit 10' },
  retryParked: { grows, call: api => api.queries.retryParked('loans', all, patient) },
  dropParked: { once, call: (api, { faulty }) => api.queries.dropParked('loans', { of: faulty }), cli: ({ faulty }) => `queries drop loans ${faulty} --yes` },

  getHandlers: { call: api => api.handlers.list(), cli: () => 'handlers' },
  pauseHandler: { before: api => api.handlers.resume('receipt'), call: api => api.handlers.pause('receipt'), cli: () => 'handlers pause receipt' },
  resumeHandler: { before: api => api.handlers.pause('receipt'), call: api => api.handlers.resume('receipt'), cli: () => 'handlers resume receipt' },
  getParkedEventsOfHandler: { grows, call: api => api.handlers.parked('receipt'), cli: () => 'handlers parked receipt' },
  retryParkedEventsOfHandler: { grows, call: api => api.handlers.retryParked('receipt', all, patient), cli: () => 'handlers retry receipt --all' },
  dropParkedEventsOfHandler: { once, call: (api, { faulty }) => api.handlers.dropParked('receipt', { of: faulty }), cli: ({ faulty }) => `handlers drop receipt ${faulty} --yes` },
  getFailures: { call: api => api.failures.list({ limit: 10 }) },
  retryFailures: { once, call: (api, { faulty }) => api.failures.retry({ ...receipts, of: faulty }) },
  dropFailures: { once, call: (api, { faulty }) => api.failures.drop({ ...receipts, of: faulty }) },

  getProcesses: { call: api => api.processes.list(), cli: () => 'processes --no-instances' },
  pauseProcess: { before: api => api.processes.resume('reminder'), call: api => api.processes.pause('reminder'), cli: () => 'processes pause reminder' },
  resumeProcess: { before: api => api.processes.pause('reminder'), call: api => api.processes.resume('reminder'), cli: () => 'processes resume reminder' },
  listInstances: { call: api => api.processes.listInstances('reminder', { limit: 20 }), cli: () => 'processes instances reminder --limit 20' },
  'countInstances, which indexes the runs': { grows, call: api => api.processes.countInstances('renewal', patient) },
  countInstances: { grows, call: api => paged(page => api.processes.countInstances('reminder', page)), cli: () => 'processes' },
  migrateInstances: { grows, call: api => paged(page => api.processes.migrateInstances('reminder', page)), cli: () => 'processes migrate reminder' },
  endInstance: { call: (api, { loan }) => api.processes.endInstance('reminder', loan, 'returned'), cli: ({ loan }) => `processes end reminder ${loan} --reason returned --yes` },
  waitForEnd: { before: (api, { loan }) => api.processes.endInstance('reminder', loan, 'returned'), call: (api, { loan }) => api.processes.waitForEnd('reminder', loan), cli: ({ loan }) => `processes wait reminder ${loan}` },
  getRefused: { grows, call: api => api.processes.refused('reminder'), cli: () => 'processes refused reminder' },
  retryRefused: { grows, call: api => api.processes.retryRefused('reminder', all, patient) },
  dropRefused: { once, call: (api, { faulty }) => api.processes.dropRefused('reminder', { of: faulty }), cli: ({ faulty }) => `processes drop reminder ${faulty} --yes` },
  getLeftBehind: { call: api => api.leftBehind.list(), cli: () => 'left-behind' },

  getTimeline: { call: (api, { loan }) => api.timeline('renewal', loan) },
  'getTimeline, of a long run': { call: async api => isAtLeast(40, (await api.timeline('inventory', 'counted', patient)).calls.length) },
  'getStory, of a stopped run': { call: (api, { faulty }) => api.story(`loan/${faulty}`, patient), cli: ({ faulty }) => `story loan ${faulty}` },
  'getStory, of a long run': { call: api => api.story('glyn.process.inventory/counted', patient), cli: () => 'story glyn.process.inventory counted' },
  'executeCommand, which replays a long run': { grows, call: countBook },
  'executeCommand, which continues a long run': { call: countBook },
  'executeCommand, which ends a run': { call: (api, { loan, member }) => api.execute('loan', loan, { type: 'Note', data: { member, note: '' } }).then(() => api.processes.waitForEnd('renewal', loan, patient)) },
  'listInstances, of runs': { call: api => api.processes.listInstances('renewal', { limit: 20 }), cli: () => 'processes instances renewal --limit 20' },
  'countInstances, of runs': { before: api => api.processes.countInstances('renewal', patient), call: api => api.processes.countInstances('renewal') },
  'listInstances, of stopped runs': { call: async api => isAtLeast(10, (await listRuns(api, { runStatus: 'stopped' })).length), cli: () => 'processes instances renewal --run-status stopped --limit 10' },
  'listInstances, of runs at a step': { call: async api => isAtLeast(10, (await listRuns(api, { step: 'Noted' })).length), cli: () => 'processes instances renewal --step Noted --limit 10' },
  'listInstances, of a status that no run has': { call: api => listRuns(api, { runStatus: 'failing' }), cli: () => 'processes instances renewal --run-status failing' },
  'listInstances, of a status that no run at the step has': { call: api => listRuns(api, { runStatus: 'stopped', step: 'Noted' }) },
  'pauseProcess, a workflow': { before: api => api.processes.resume('renewal'), call: api => api.processes.pause('renewal'), cli: () => 'processes pause renewal' },
  'resumeProcess, a workflow': { before: api => api.processes.pause('renewal'), call: api => api.processes.resume('renewal'), cli: () => 'processes resume renewal' },
  'retryRefused, a stopped run': { once, call: (api, { faulty }) => api.processes.retryRefused('renewal', { of: faulty }, patient) },
  'retryRefused, all stopped runs': { grows, call: api => api.processes.retryRefused('renewal', all, patient) },
  'endInstance, a run': { call: (api, { loan }) => api.processes.endInstance('renewal', loan, 'returned'), cli: ({ loan }) => `processes end renewal ${loan} --reason returned --yes` },
  'waitForEnd, of a run': { before: (api, { loan }) => api.processes.endInstance('renewal', loan, 'returned'), call: (api, { loan }) => api.processes.waitForEnd('renewal', loan), cli: ({ loan }) => `processes wait renewal ${loan}` },

  createConsumer: { call: (api, { name }) => api.consumers.create(name, { from: 'now' }), cli: ({ name }) => `consumers create ${name}` },
  getConsumers: { call: api => api.consumers.list(), cli: () => 'consumers' },
  resetConsumer: { call: (api, { name }) => api.consumers.reset(name, { from: 'start' }), cli: ({ name }) => `consumers reset ${name} --from start --yes` },
  removeConsumer: { call: (api, { name }) => api.consumers.remove(name), cli: ({ name }) => `consumers remove ${name} --yes` },
  'pullEvents and ackEvents': { call: api => withLease(api, lease => api.consumers.ack('worker', lease)) },
  extendEvents: { call: api => withLease(api, lease => api.consumers.extend('worker', lease).then(() => api.consumers.ack('worker', lease))) },
  nackEvents: { once, call: api => withLease(api, lease => api.consumers.nack('worker', lease)) },
  getParkedEvents: { grows, call: api => api.consumers.parked('audit'), cli: () => 'consumers parked audit' },
  dropParkedEvents: { once, call: (api, { faulty }) => api.consumers.dropParked('audit', { of: faulty }), cli: ({ faulty }) => `consumers drop audit ${faulty} --yes` },
  retryParkedEvents: { once, call: (api, { faulty }) => api.consumers.retryParked('audit', { of: faulty }), cli: ({ faulty }) => `consumers retry audit ${faulty}` },
  openProjection: { call: api => api.projections.open('mirror', projection) },
  readProjection: { call: api => api.projections.read('mirror', projection, { max: 100 }) },
  reportProjection: { call: api => api.projections.report('mirror', projection) },

  getStatus: { call: api => api.status(), cli: () => 'status' },
  getActivity: { call: api => api.activity() },
  getSpeed: { call: api => api.speed() },
  getFlow: { call: api => api.flow() },
  getPlacement: { call: api => api.placement(), cli: () => 'placement' },
  getStats: { call: api => api.systemStats(), cli: () => 'stats' },
  members: { cli: () => 'members' },
  'lost-events': { cli: () => 'lost-events' },
  changeSettings: { call: api => api.changeSettings({ replicas: 3 }), cli: () => 'settings replicas=3 --yes' },
  isAlive: { http: ({ request }) => request('/healthz') },
  isReady: { http: ({ request }) => request('/readyz') },
  getMetrics: { http: ({ request }) => request('/metrics') },
  getDashboard: { http: ({ request }) => request('/') },
  getDocument: { http: ({ request }) => request('/openapi.json') },
  getOwnAccess: { http: ({ request }) => request('/v1/access') },
  createAnswerTicket: { http: ({ request }) => request('/v1/tickets/queries/loans/get', {}) },
  createEventsTicket: { http: ({ request, shelf }) => request(`/v1/tickets/aggregates/shelf/${shelf}`, {}) },
  createToken: { call: (api, { name }) => api.tokens.create(name, { may: ['metrics'] }), cli: ({ name }) => `token create ${name} --may metrics` },
  getTokens: { call: api => api.tokens.list(), cli: () => 'token list' },
  allowToken: { call: (api, { name }) => api.tokens.allow(name, ['status']), cli: ({ name }) => `token allow ${name} status` },
  revokeToken: { call: (api, { name }) => api.tokens.revoke(name), cli: ({ name }) => `token revoke ${name}` },
  stopWrites: { once, before: api => api.resumeWrites(), call: api => api.stopWrites(), cli: () => 'stop-writes' },
  resumeWrites: { once, before: api => api.stopWrites(), call: api => api.resumeWrites(), cli: () => 'resume-writes' },

  findSubject: { grows, call: async (api, { loans }) => isAtLeast(loans / 10, (await api.findSubject('regular-1')).aggregates.length), cli: () => 'events --subject regular-1 --json' },
  'events --subject, which counts the unencrypted events of a long aggregate': { grows, cli: () => 'events --subject rare-0 --json' },
  getLostKeys: { grows, call: api => api.lostKeys(patient), cli: () => 'forget --lost-keys --status' },
  forgetLostKeys: { grows, call: api => api.forgetLostKeys(patient) },
  getBackup: { grows, call: api => count(api.backup()), cli: () => 'backup library.backup' },
  noteBackup: { call: async api => api.noteBackup({ cluster: (await api.status()).cluster.id, takenAt: new Date().toISOString(), isRepeated: false }) },
  syncArchive: { before: api => api.archive.sync(patient), call: api => api.archive.sync(patient), cli: () => 'archive sync' },
  repairArchive: { grows, call: api => api.archive.repair(patient), cli: () => 'archive repair' },
  saveKeys: { grows, call: (api, { outside }) => api.archive.saveKeys({ folder: `${outside}/glyn-keys`, ...patient }) },
  export: { grows, cli: () => 'export shelves.ndjson --type shelf' },
  'import, of events that exist': { grows, cli: () => 'import shelves.ndjson --allow-reactions --yes' },
  'import, of new records': { grows, cli: () => 'import records.csv --records --type shelf --event Stocked --yes' },
  check: { grows, cli: () => 'check --against config' },
  deleteAggregate: { call: (api, { shelf }) => api.deleteAggregate('shelf', shelf), cli: ({ shelf }) => `delete shelf ${shelf} --yes` },
  forgetSubject: { once, call: (api, { member }) => api.forget(member, patient), cli: ({ member }) => `forget ${member} --yes` },
  'forgetSubject, accepting unencrypted events': { once, call: (api, { member }) => api.forget(member, { acceptUnencrypted: true, ...patient }), cli: ({ member }) => `forget ${member} --accept-unencrypted --yes` },
  'getSubjectStatus, with one aggregate': { before: (api, { member }) => api.forget(member, patient), call: (api, { member }) => api.forgetStatus(member), cli: ({ member }) => `forget ${member} --status` },
  'forgetSubject, with many aggregates': { grows, call: (api, { turn }) => api.forget(`regular-${turn}`, patient), cli: ({ turn }) => `forget regular-${turn} --yes --timeout 10m` },
  getSubjectStatus: { grows, call: api => api.forgetStatus('regular-0'), cli: () => 'forget regular-0 --status' },

  'backup verify': { isOffline, grows, cli: () => 'backup verify library.backup' },
  restore: { isOffline, grows, cli: () => 'restore library.backup --data-dir restored' },
  'restore, from the archive': { isOffline, grows, cli: ({ outside }) => `restore ${outside}/archive --keys ${outside}/keys --data-dir from-archive` },
  'restore --regroup': { isOffline, grows, cli: () => 'restore library.backup --data-dir regrouped --regroup config --partitions 8' },
  doctor: { isOffline, grows, cli: () => 'doctor --deep' },
  recover: { isOffline, cli: () => 'recover --data-dir restored --i-accept-data-loss' },
}

/** The operations and commands that are not timed, by reason. */
export const exemptions: Readonly<Record<string, readonly string[]>> = {
  'reads no stored data': ['demo', 'init', 'keygen', 'completion', 'signInForDevelopment'],
  'the sweep times a start through the library, and the part start times the executable': ['start', 'dev'],
  'runs until it is stopped, and repeats pullEvents and ackEvents': ['consume'],
  'only a heading for its subcommands, or a short form of one': ['archive', 'store', 'token'],
  'needs several nodes, and copies replicas as the part busy-join does': [
    'leave',
    'cancelLeave',
    'removeMember',
    'members remove',
  ],
  'needs PostgreSQL, where the part log-cache times the copy of a log': [
    'store status',
    'store confirm-failover',
    'store adopt',
  ],
  'records one decision of an operator, after a fault that the sweep does not cause': [
    ...[
      'resumeCluster',
      'resume',
      'keepCluster',
      'keep-cluster',
      'confirmRebuild',
      'consumers confirm-rebuild',
      'parkFailures',
      'lost-events accept',
    ],
    ...['confirmArchiveOff', 'archive confirm-off', 'skipErasures', 'archive skip-erasures'],
  ],
  'deletes the key copy of a cluster that no longer exists': ['archive delete-keys'],
  'needs a reaction whose file was deleted': [
    'dropLeftBehind',
    'left-behind drop',
    'handOverLeftBehind',
    'left-behind hand-over',
  ],
  'exits with an error, because the faulty loans fail again; its operation is timed': [
    'queries retry',
    'processes retry',
  ],
}
