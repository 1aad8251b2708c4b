// Release 0.8.0 tells causes by the words of an error, and this release by a field. Each must understand the other.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { ask, createWorkplace, eventually, type RealNode, repository, runHere } from '../e2e/real-node.ts'
import { checkOut, hasRelease } from './check-out.ts'

t.setTimeout(300_000)
const skip = !hasRelease('0.8.0') && 'this clone lacks the release'
const released = skip ? undefined : checkOut('0.8.0', { sharesPackages: true })
t.teardown(() => released?.close())

async function modulesOf(folder: string) {
  const files = [
    'core/errors',
    ...(folder === repository
      ? ['core/aggregate/decide', 'core/history/history-offloaded']
      : ['core/decide', 'core/history-offloaded']),
    'readers/process/version-errors',
    'readers/process/action-level',
  ]
  return Object.assign(
    {},
    ...(await Promise.all(files.map(file => import(join(folder, 'src', `${file}.ts`))))),
  )
}

t.test('each release classifies the errors of the other', { skip }, async t => {
  const [older, newer] = await Promise.all([released.folder, repository].map(modulesOf))
  const { fromPeerBody, toPeerBody } = await import('../../src/core/foreign-texts/older-releases.ts')
  const fail = (error: Error): never => {
    throw error
  }
  const causes = {
    waitsForVersion: from => fail(from.wrongVersion('version 2 is active')),
    isInstanceMisfit: from => fail(from.instanceMisfit('it is at version 1')),
    waitsForLevel: from => from.requireLevel({ type: 'after', catchUp: true }, 5),
    none: () => fail(new Error('the customer has no address')),
  }
  function errorOf(from, cause: string): unknown {
    const process = {
      type: '$process.billing',
      emptyState: {},
      handle: () => causes[cause](from),
      apply: state => state,
    }
    try {
      return from.decide(process, {}, { type: 'React', data: {} }, { id: 'a' })
    } catch (error) {
      return error
    }
  }
  const classOf = (release, error) =>
    Object.keys(causes)
      .filter(name => release[name]?.(error))
      .join() || 'none'
  for (const cause of Object.keys(causes)) {
    t.match(errorOf(older, cause), { code: 'AGGREGATE_FAILED' })
    t.equal(
      classOf(newer, newer.fromErrorBody(fromPeerBody(older.toErrorBody(errorOf(older, cause))))),
      cause,
    )
    t.equal(classOf(older, older.fromErrorBody(toPeerBody(errorOf(newer, cause)))), cause)
  }
  const blocks = [{ partition: 1, firstIndex: 1, lastIndex: 9 }]
  t.equal(fromPeerBody(older.toErrorBody(new older.HistoryOffloaded(blocks, 's3://a'))).fault, 'archive')
  t.ok(older.isArchiveWait(toPeerBody(new newer.HistoryOffloaded(blocks, 's3://a')).message))
})

const definition = (kind: string, fields: string) =>
  `import { ${kind} } from 'glyn-node'\nexport default ${kind}({ ${fields} })`

/** Each node has a failing query with its own name. The older node has a version of the process that is not active. */
function writeConfig(folder: string, name: string): string {
  const files = {
    'aggregates/ticket.js': definition(
      'defineAggregate',
      `type: 'ticket', emptyState: {}, handle: () => ({ type: 'Opened', data: {} }), apply: state => state`,
    ),
    [`queries/${name}.js`]: definition(
      'defineQuery',
      `name: '${name}', init() {}, handle() { throw new Error('no team') }, answer: { all: () => [] }`,
    ),
    'processes/billing.js': definition(
      'defineProcess',
      `name: 'billing', ${name === 'older' ? 'version: 2, migrations: [{ to: 2 }],' : ''} attempts: 1, emptyState: {},
       filter: { eventTypes: ['Opened'] }, correlate: ({ aggregate }) => 'of-' + aggregate.id, react: () => []`,
    ),
  }
  const config = join(folder, `config-${name}`)
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(join(config, path, '..'), { recursive: true })
    writeFileSync(join(config, path), text)
  }
  return config
}

t.test('a mixed cluster waits and advises as before', { skip }, async t => {
  const place = createWorkplace()
  t.teardown(place.close)
  const flags = (name: string) => [
    '--config',
    writeConfig(place.folder, name),
    // With few partitions, the hash may give all of them to one node.
    '--partitions',
    '16',
    '--replicas',
    '1',
  ]
  // A cluster that this release forms would not admit the older one.
  await (await place.start('newer', flags('newer'), { checkout: released.folder })).kill('SIGTERM')
  const newer = await place.start('newer', flags('newer'))
  const older = await place.start('older', [...flags('older'), '--bootstrap', newer.ready.addresses[0]], {
    checkout: released.folder,
  })
  const statusOf = (node: RealNode) => ask(['status', '--data-dir', node.dataDir])
  await eventually(async () => {
    const { asWanted, nodes } = await ask(['placement', '--data-dir', newer.dataDir])
    return asWanted && nodes.filter(({ leads }) => leads > 0).length === 2
  }, 'both nodes lead')
  const open = (id: number) =>
    runHere(['send-command', 'ticket', `t-${id}`, 'Open', '--data-dir', newer.dataDir])
  await Promise.all(Array.from({ length: 64 }, (_, id) => open(id)))

  for (const [node, other] of [
    [newer, 'older'],
    [older, 'newer'],
  ] as const) {
    let problem: unknown
    await eventually(async () => {
      const { problemDetails } = await statusOf(node)
      problem = problemDetails.find(({ what }) => what.startsWith(`query ${other} is retrying`))
      return problem !== undefined
    }, `the query of the ${other} node is reported`)
    t.match(problem, {
      todo: /^correct its code/,
      ...(node === newer && { subject: { kind: 'query', name: other } }),
    })
  }
  let billing: unknown
  await eventually(async () => {
    billing = (await statusOf(newer)).reactions[0]
    return /waits for another version/.test(billing.lastError?.message)
  }, 'the older node refuses an input')
  t.match(billing, { lastError: { fault: 'version' }, refused: 0 })
})
