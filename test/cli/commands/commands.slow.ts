// The commands against one node in memory behind its real socket: output, --json, exit codes.

import { existsSync } from 'node:fs'
import { mkdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable, Writable } from 'node:stream'
import t, { type Test } from 'tap'
import { fewerCopies } from '../../../src/cli/cluster/copies-left.ts'
import { removalWarnings } from '../../../src/cli/commands/members.ts'
import { processIo, writeLine } from '../../../src/cli/io.ts'
import { run } from '../../../src/cli/main.ts'
import { asCalled } from '../../../src/cli/output/as-called.ts'
import { createStderrLog } from '../../../src/cli/output/stderr-log.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { silentLog } from '../../../src/core/log.ts'
import { zonesOf } from '../../../src/diagnosis/node-status.ts'
import { createControlServer } from '../../../src/server/control-server.ts'
import { eventually } from '../../support/eventually.ts'
import { type CliResult, createFolder, createMemoryIo, runCli } from '../../support/memory-io.ts'
import { changeStatus, type MemoryNode, recordCalls, startMemoryNode } from '../../support/memory-node.ts'

async function setUp(t: Test) {
  const cwd = await createFolder(t)
  await mkdir(join(cwd, 'data'))
  const node = await startMemoryNode(t)
  const server = await createControlServer({
    node,
    socketPath: join(cwd, 'data', 'control.sock'),
    tcp: { host: '127.0.0.1', port: 0, token: 'secret' },
    log: silentLog,
  })
  t.teardown(() => server.close())
  const cli = (line: string, options?: Parameters<typeof runCli>[2]): Promise<CliResult> =>
    runCli(cwd, line.split(' '), options)
  return { cwd, node, server, cli }
}

async function addRemovedMember(node: MemoryNode): Promise<void> {
  await (await node.addMember('12D3KooWOld', 'old')).close()
  await node.removeMember('12D3KooWOld')
}

t.test('send-command prints the outcome, and exits by it', async t => {
  const { cli, node } = await setUp(t)
  const accepted = await cli('send-command counter a Add by:=2 --json --metadata user=ann --id one')
  t.equal(accepted.code, 0)
  t.match(JSON.parse(accepted.out), {
    type: 'accepted',
    commandId: 'one',
    aggregate: { type: 'counter', id: 'a' },
    events: [{ type: 'Added', data: { by: 2 }, metadata: { user: 'ann' } }],
    sequence: 1,
    replayed: false,
  })
  const again = await cli('send-command counter a Add by:=2 --json --id one')
  t.match(JSON.parse(again.out), { replayed: true, sequence: 1 })
  const text = await cli('send-command counter a AddTwice by:=1')
  t.match(text.out, /^accepted counter\/a is at sequence 3, on 1 replica\n {2}2 Added {"by":1}\n {2}3 Added/)
  t.equal(node.executed.at(-1)?.options.commandId?.[14], '7', 'a UUIDv7 is made when none is given')
  const rejected = await cli('send-command counter a Add by:=2000 --json')
  t.equal(rejected.code, 3)
  t.match(JSON.parse(rejected.out), { type: 'rejected', code: 'too_much', details: { total: 4 } })
  t.match((await cli('send-command counter a Add by:=2000')).out, /^rejected too_much: at most 1000/)
})

t.test('--expected-sequence refuses a command where the aggregate has moved on', async t => {
  const { cli, cwd } = await setUp(t)
  t.equal((await cli('send-command counter a Add by:=1 --expected-sequence 0')).code, 0)
  const late = await cli('send-command counter a Add by:=1 --expected-sequence 0 --json')
  t.equal(late.code, 1)
  t.match(JSON.parse(late.err), { error: { code: 'SEQUENCE_CONFLICT', details: { sequence: 1 } } })
  const wrong = await cli('send-command counter a Add by:=1 --expected-sequence one')
  t.match(wrong, {
    code: 2,
    err: /--expected-sequence is "one"; allowed: a whole number: the sequence of the aggregate/,
  })
  const line = { type: 'counter', id: 'a', command: 'Add', data: { by: 1 }, expectedSequence: 1 }
  await writeFile(join(cwd, 'two.ndjson'), `${JSON.stringify(line)}\n`.repeat(2))
  t.match(
    (await cli('send-command --batch two.ndjson')).err,
    /line 2: SEQUENCE_CONFLICT|at sequence 2, but the/,
  )
})

t.test('what a shell or a word processor did to an option is mended, or named', async t => {
  const { cli, cwd, server } = await setUp(t)
  const env = { HOME: cwd }
  t.match(await cli('status --data-dir=~/data --json', { env }), { code: 0 })
  t.match(await cli('status', { env: { GLYN_DATA_DIR: '"./data"\r' } }), { code: 0 })
  await writeFile(join(cwd, 'data.json'), '{"by":1}')
  t.match(await cli('send-command counter a Add --data @~/data.json', { env }), { code: 0 })
  for (const dash of ['\u2013', '\u2014', '\u2013-'])
    t.match(await cli(`status ${dash}json`), {
      code: 2,
      err: /json" begins with a long dash, as word processors write it; allowed: --json/,
    })
  for (const token of ['secret', '"secret"', "'secret'\r"])
    t.match(await cli(`status --url ${server.url}`, { env: { GLYN_HTTP_TOKEN: token } }), { code: 0 }, token)
  t.match(await cli(`status --url ${server.url}`, { env: { GLYN_HTTP_TOKEN: '"secre"' } }), { code: 2 })
})

t.test('status says who still runs an older release', async t => {
  const { cli, node } = await setUp(t)
  await addRemovedMember(node)
  changeStatus(node, ({ cluster, members }) => ({
    cluster: { ...cluster, level: 1, levelRisesInMs: null },
    members: members.map(member => ({ ...member, level: member.state === 'removed' ? 1 : 2 })),
  }))
  const status = await node.status()
  const [one, removed] = ['test', 'old'].map(name => status.members.find(member => member.name === name))
  t.notMatch((await cli('status')).out, /older release/, 'one that was removed does not count')
  const members = ['a', 'b', 'c'].map(name => ({ ...one, name, level: name === 'a' ? 2 : 1 }))
  node.status = async () => ({ ...status, members: [...members, removed] }) as typeof status
  t.match(
    (await cli('status')).out,
    /, level 1\nupgrade +still on the older release: b, c; every member can still be rolled back to the previous release\n/,
  )
  const cluster = { ...status.cluster, levelRisesInMs: 43 * 60_000 }
  node.status = async () => ({ ...status, cluster })
  t.match(
    (await cli('status')).out,
    /\nupgrade +all members run the new release, and can be rolled back for 43 min; until/,
  )
  node.status = async () => ({ ...status, cluster: { ...status.cluster, levelHeldBy: ['b'] } })
  t.match(
    (await cli('status')).out,
    /\nupgrade +all members .* rolled back while --hold-level is set on b; until/,
  )
})

t.test('an import of records shows a bar for both ways through the file', async t => {
  const { cli, cwd } = await setUp(t)
  await writeFile(join(cwd, 'old.csv'), 'type,id,event,time\ncounter,old,Added,2019-03-01\n')
  t.match(await cli('import old.csv --records'), { code: 0, out: /1 event written/ })
  const { err } = await cli('import old.csv --records', { isTTY: true })
  t.match(err, /checking.*importing/s)
})

t.test('data comes from pairs, text, a file and stdin', async t => {
  const { cli, cwd, node } = await setUp(t)
  await writeFile(join(cwd, 'data.json'), '{"by":3,"note":"file"}')
  t.equal((await cli('send-command counter a Add --data {"by":1}')).code, 0)
  t.equal((await cli('send-command counter a Add --data @data.json note=pair')).code, 0)
  t.equal((await cli('send-command counter a Add --data -', { stdin: '{"by":5}' })).code, 0)
  t.strictSame(
    node.executed.map(({ command }) => command.data),
    [{ by: 1 }, { by: 3, note: 'pair' }, { by: 5 }],
  )
})

t.test('publish tells the queries, and says whom', async t => {
  const { cli, node } = await setUp(t)
  const published = recordCalls(node, 'publish')
  const told = await cli('publish RateChanged currency=EUR rate:=1.08 --json')
  t.equal(told.code, 0)
  t.match(JSON.parse(told.out), { id: /^[0-9a-f-]{36}$/, peers: 0 })
  const about = await cli('publish Viewed --data {"by":"ann"} --aggregate counter/a/b')
  t.match(about.out, /^published Viewed to this node alone {2}[0-9a-f-]{36}\n$/)
  t.strictSame(
    published.map(([message]) => message),
    [
      { type: 'RateChanged', data: { currency: 'EUR', rate: 1.08 } },
      { type: 'Viewed', data: { by: 'ann' }, aggregate: { type: 'counter', id: 'a/b' } },
    ],
  )
  t.match(await cli('publish Viewed --aggregate counter'), {
    code: 2,
    err: /--aggregate is "counter"; allowed: <type>\/<id>/,
  })
  t.match(await cli(`publish Viewed text=${'x'.repeat(70_000)}`), {
    code: 2,
    err: /70\d+ bytes of data; allowed: 65536/,
  })
  node.publish = async () => ({ id: 'm-2', peers: 2 })
  t.equal((await cli('publish Viewed')).out, 'published Viewed to this node and 2 others  m-2\n')
})

t.test('subscribers shows who runs what, and who did not say', async t => {
  const { cli, node } = await setUp(t)
  await (await node.addMember('12D3KooWGone', 'gone')).close()
  await cli('publish Refresh')
  await eventually(
    async () => (await node.queries.list())[0]?.messages?.handled === 1,
    'the message is handled',
  )
  const asked = recordCalls(node, 'subscribers')
  const { code, out } = await cli('subscribers --timeout 3s')
  t.equal(code, 0)
  t.match(out, /^test +12D3KooWTest +sum +1 +running +0 +1 message handled$/m)
  t.match(out, /^gone +12D3KooWGone +unknown +it cannot be reached$/m)
  t.match(JSON.parse((await cli('subscribers --json')).out), [
    { name: 'gone', state: 'unknown', error: 'it cannot be reached' },
    { name: 'test', state: 'known', queries: [{ name: 'sum', version: 1, lag: 0 }] },
  ])
  t.match(asked, [[{ timeoutMs: 3000 }], [{ timeoutMs: 2000 }]])
})

t.test('queries are listed, paused, resumed and built again', async t => {
  const { cli } = await setUp(t)
  t.match(
    (await cli('queries')).out,
    /^query +version +state +behind +seconds +events\/s +busy +parked +last error\nsum +1 +running +0 /,
  )
  t.match(JSON.parse((await cli('queries --json')).out), [
    { name: 'sum', state: 'running', building: null, progress: null },
  ])
  t.match(
    (await cli('queries pause sum')).out,
    /^sum is paused and keeps answering\. Resume it with: glyn-node queries resume sum/,
  )
  t.match((await cli('queries')).out, /sum +1 +paused/)
  t.match(JSON.parse((await cli('queries resume sum --json')).out), { name: 'sum', state: 'running' })
  t.match((await cli('queries rebuild sum')).out, /^sum was rebuilt in [\d.]+ s/)
  t.match(JSON.parse((await cli('queries rebuild sum --json')).out), {
    event: 'built',
    query: { name: 'sum' },
  })
  t.match(JSON.parse((await cli('queries rebuild sum --no-wait --json')).out), { event: 'building' })
  const mistake = await cli('queries pause sun')
  t.equal(mistake.code, 2)
  t.match(mistake.err, /no query "sun"[\s\S]*did you mean sum\?/)
  t.match((await cli('queries foo')).err, /queries has no command "foo"; allowed: rebuild, verify, /)
})

t.test(
  'queries --watch shows again what has changed, in place on a terminal, until it is stopped',
  async t => {
    const { cwd, cli } = await setUp(t)
    const reach = (holds: () => boolean) => eventually(holds, 'the state is shown')
    const io = createMemoryIo(cwd)
    const ended = run(['queries', '--watch', '--json'], io)
    await reach(() => io.out().includes('running'))
    await cli('queries pause sum')
    await reach(() => io.out().includes('paused'))
    io.signal('SIGINT')
    t.equal(await ended, 0)
    t.strictSame(
      io
        .out()
        .trim()
        .split('\n')
        .map(line => JSON.parse(line)[0].state),
      ['running', 'paused'],
    )
    const terminal = createMemoryIo(cwd, { isTTY: true })
    const watched = run(['queries', '--watch'], terminal)
    await reach(() => terminal.out().includes('paused'))
    terminal.signal('SIGTERM')
    t.equal(await watched, 0)
    t.ok(terminal.out().startsWith('\u001b[H\u001b[J\u001b[H'), 'from the top')
    t.ok(terminal.out().includes('\u001b[33mpaused'), 'in colours')
  },
)

t.test('tokens are created, used, extended and revoked', async t => {
  const { cwd, cli, server } = await setUp(t)
  const run = (...argv: readonly string[]): Promise<CliResult> => runCli(cwd, argv)
  t.match((await cli('token list')).out, /^no tokens; glyn-node token create adds one/)
  const may = ['--may', 'execute counter/* Add', '--may', 'load counter']
  const created = await run('token', 'create', 'billing', ...may, '--expires', '90d')
  t.match(created.out, /^glyn_[\w-]{43}\n$/, 'by itself, for a file')
  t.match(created.err, /^billing may execute counter\/\* Add, load counter, until 2\d{3}-.*not shown again/)
  await writeFile(join(cwd, 'billing.token'), created.out)
  const there = `--url ${server.url} --http-token-file billing.token`
  t.equal((await cli(`send-command counter a Add by:=1 ${there}`)).code, 0)
  const refused = await cli(`events counter a ${there}`)
  t.match(refused, { code: 2, err: /glyn-node token allow billing 'events counter\/a'/ })
  t.match(
    (await run('token', 'allow', 'billing', 'events counter/a')).out,
    /may .*, events counter\/a, until/,
  )
  t.match((await cli(`events counter a --json ${there}`)).out, /"glyn.by":"billing"/)
  t.match((await cli('token list')).out, /^name +may +created +expires\nbilling +execute counter\/\* Add +2/)
  t.match(JSON.parse((await cli('token list --json')).out), [{ name: 'billing', may: { length: 3 } }])
  t.match(await cli('token revoke biling'), { code: 5, err: /did you mean billing\?/ })
  t.match((await cli('token revoke billing')).out, /^revoked billing\n$/)
  t.match(await cli(`state counter a ${there}`), { code: 2, err: /is unknown or was revoked/ })
  t.match(await cli('token create a --may dance'), {
    code: 2,
    err: /the permission is "dance"; allowed: execute <type>/,
  })
  t.match(await cli('token create a --may metrics --expires soon'), { code: 2, err: /--expires is "soon"/ })
  t.match(await cli('token create a'), { code: 2, err: /--may/ })
  t.match(await cli('token'), { code: 2, err: /create/ })
})

t.test('who removes a member is warned before something gets worse', async t => {
  const { cli, node } = await setUp(t)
  const status = await node.status()
  const names = ['a', 'b', 'c', 'd']
  const see = (reachable: string): Parameters<typeof removalWarnings>[0] => ({
    cluster: { ...status.cluster, replicas: 3 },
    members: names.map(name => ({
      peerId: name,
      name,
      state: 'active',
      role: 'full',
      addresses: [],
      level: 2,
      reachable: reachable.includes(name),
      unreachableSince: null,
      lastWords: null,
      noContactWith: [],
      zone: null,
      isMissing: false,
      clockOffsetMs: null,
      leads: 0,
    })),
    partitions: ['abcd', 'abc', 'bcd'].map((voters, id) => ({
      id,
      leader: null,
      term: 1,
      voters: [...voters],
      learners: [],
      commitIndex: 1,
    })),
  })
  t.strictSame(removalWarnings(see('abc'), 'd'), [], 'a dead one, and enough others')
  t.match(removalWarnings(see('abcd'), 'a'), [
    /^a is running. Run `glyn-node leave`.* partition 1 has one replica fewer/,
  ])
  t.match(removalWarnings(see('ab'), 'd'), [/^partition 2 has no quorum now. If you remove d/])
  const three = see('abc')
  const small = { ...three, members: three.members.slice(0, 3) }
  t.match(removalWarnings(small, 'c').at(-1), /^2 members .* 3 replicas are configured/)
  t.strictSame(removalWarnings(small, 'nobody'), [])

  // The added members hold no replicas, and the warning is about members that do.
  changeStatus(node, ({ members, partitions }) => ({
    members: members.map(member => ({ ...member, role: 'full' })),
    partitions: partitions.map(partition => ({ ...partition, voters: members.map(({ peerId }) => peerId) })),
  }))
  const remove = async (name: string, flags: string, options = {}): Promise<CliResult> => {
    await node.addMember(`12D3KooW${name}`, name)
    return await cli(`members remove 12D3KooW${name}${flags}`, options)
  }
  const asked = await remove('A', '', { isTTY: true, stdin: terminal('n\n') })
  t.match(asked, {
    code: 2,
    err: /warning:[\s\S]*permanently. Continue\? \[y\/N\] [\s\S]*nothing was removed/,
  })
  t.match(await remove('B', '', { isTTY: true, stdin: terminal('y\n') }), { code: 0 })
  t.match(await remove('C', ''), { code: 0, out: /^removed/, err: /warning:/ }, 'nobody is there to ask')
  t.match(await remove('D', ' --yes'), { code: 0, err: /^warning: .* of which 1 votes, .*\n$/ })
  const removed = (await node.status()).members.filter(({ state }) => state === 'removed')
  t.strictSame(removed.map(({ name }) => name).sort(), ['B', 'C', 'D'])
})

const terminal = (text: string): Readable => Object.assign(Readable.from([text]), { isTTY: true })

t.test('what all members share is shown, and changed while they run', async t => {
  const { cli } = await setUp(t)
  t.match(await cli('settings'), { code: 0, out: 'replicas       3\nreplace-after  600s\n' })
  t.match(JSON.parse((await cli('settings replicas=5 replace-after=2h --json')).out), {
    replicas: 5,
    replaceAfterMs: 7_200_000,
  })
  t.match((await cli('settings replace-after=0')).out, /replicas +5\nreplace-after +0 \(never\)/)
  for (const [line, why] of [
    ['replicas=4', /replicas is "4"; allowed: an odd number/],
    ['replace-after=10', /replace-after is "10"; allowed: 0 \(never\), or a time such as 90s/],
    [
      'partitions=5',
      /"partitions=5" is not a cluster setting; allowed: replicas=<value>, replace-after=<value>/,
    ],
  ] as const)
    t.match(await cli(`settings ${line}`), { code: 2, err: why })
})

t.test('status says which partitions stop without a zone', async t => {
  const { cli, node } = await setUp(t)
  const status = await node.status()
  const see = (voters: string): void => {
    const members = ['a', 'b', 'c'].map(
      (peerId, n) => ({ peerId, state: 'active', zone: n < 2 ? 'x' : 'y' }) as const,
    )
    const partitions = [{ id: 4, voters: [...voters] }]
    node.status = async () => ({
      ...status,
      cluster: { ...status.cluster, zones: zonesOf(members, partitions) },
    })
  }
  const store = { type: 'local', location: 'data/glyn.db', bytes: 900 * 1024 ** 2 } as const
  node.status = async () => ({ ...status, store: { ...store, savesBytes: 600 * 1024 ** 2 } })
  t.match(
    (await cli('status')).out,
    /^store +data\/glyn\.db; --compress-after 1000000 would free about 600 MiB /m,
  )
  see('abc')
  t.match((await cli('status')).out, /^zones +x, y; without x, partition 4 would stop$/m)
  see('c')
  t.match((await cli('status')).out, /^zones +x, y; without y, partition 4 would stop$/m)
  t.strictSame(zonesOf([{ peerId: 'a', state: 'active', zone: 'x' }], []), [])
})

t.test('members that were removed are counted for people, and all there for programs', async t => {
  const { cli, node } = await setUp(t)
  await addRemovedMember(node)
  for (const line of ['status', 'members']) {
    const { out } = await cli(line)
    t.match(out, '12D3KooWTest', line)
    t.notMatch(out, '12D3KooWOld', line)
    t.match(out, /^1 removed: glyn-node members --all$/m, line)
  }
  const all = await cli('members --all')
  t.match(all.out, /^old +12D3KooWOld +removed +query +\/memory\/12D3KooWOld$/m)
  t.notMatch(all.out, /members --all/)
  t.equal(JSON.parse((await cli('members --json')).out).length, 2)
  t.equal(JSON.parse((await cli('status --json')).out).members.length, 2)
})

t.test('the help of a subcommand has the options that it inherits', async t => {
  const { cli } = await setUp(t)
  const { out } = await cli('consumers drop --help')
  t.match(out, /--yes [\s\S]*Global Options:[\s\S]*--json [\s\S]*--data-dir /)
  t.notMatch(out, /--version/)
})

t.test('mistakes exit 2 and name the value, what is allowed, and the nearest', async t => {
  const { cli } = await setUp(t)
  const cases: [string, RegExp][] = [
    ['send-comand counter a Add', /unknown command 'send-comand'[\s\S]*send-command/],
    ['send-command counter a Add --idd x', /unknown option '--idd'[\s\S]*--id/],
    [
      'send-command counter -x Add',
      /unknown option '-x'; put a value that begins with a dash last, after '--'/,
    ],
    ['sql sum --\tall\nselect', /unknown option .*; put a value that begins with a dash last/s],
    ['consumers drop', /'consumer'/],
    ['send-command counter a', /missing required argument 'command'/],
    ['send-command counter a Add by', /"by" is not a pair/],
    ['send-command counter a Add by:=x', /by:= is "x", which is not JSON/],
    ['send-command counter a Add --data {', /--data \{ is "\{", which is not JSON/],
    ['send-command counter a Add --data @none', /--data @none cannot be read/],
    [
      'send-command conter a Add by:=1',
      /no aggregate type "conter"; allowed: counter; did you mean counter\?/,
    ],
    ['send-command counter a Ad by:=1', /no command "Ad"; allowed: Add, AddTwice; did you mean Add\?/],
    ['query sun all', /no query "sun"[\s\S]*did you mean sum\?/],
    ['query sum al', /no question "al"[\s\S]*did you mean all\?/],
    ['state counter a --timeout soon', /--timeout is "soon"/],
    ['events --from yesterday', /"yesterday"/],
    ['members remov 12D3KooW', /no command "remov"; allowed: remove <peer-id>/],
    ['status --data-dir a --data-dir b', /2 nodes are named/],
    ['status --url nonsense', /"nonsense"/],
    ['members remove', /missing required argument 'peer-id'/],
  ]
  for (const [line, text] of cases) {
    const { code, err } = await cli(line)
    t.equal(code, 2, line)
    t.match(err, text, line)
  }
  const json = await cli('query sun all --json')
  t.match(JSON.parse(json.err), {
    error: { code: 'UNKNOWN_QUERY', retryable: false, details: { allowed: ['sum'], didYouMean: 'sum' } },
  })
  t.match(JSON.parse((await cli('status --jsn --json')).err), { error: { code: 'INVALID_ARGUMENT' } })
})

t.test('reading commands have a text for people and JSON for programs', async t => {
  const { cli, node } = await setUp(t)
  await cli('send-command counter a AddTwice by:=1')
  await cli('send-command counter b Add by:=7')
  await cli('send-command counter a Add by:=2000')
  await node.query('sum', 'all', {}, { after: await node.heads() })
  changeStatus(node, () => ({
    disk: { path: '/data', freeBytes: 5 * 1024 ** 3, totalBytes: 10 * 1024 ** 3, daysLeft: 90 },
  }))
  t.match(JSON.parse((await cli('state counter a --json')).out), { sequence: 2, state: { total: 2 } })
  t.match((await cli('state counter a')).out, /counter\/a {2}sequence 2/)
  t.strictSame(
    (await cli('events counter a --json')).out
      .trim()
      .split('\n')
      .map(line => JSON.parse(line).sequence),
    [1, 2],
  )
  t.equal((await cli('events counter a --from 2 --json')).out.trim().split('\n').length, 1)
  t.equal((await cli('events --json')).out.trim().split('\n').length, 3)
  t.match((await cli('events counter')).out, /counter\/b 1 Added \{"by":7\}/)
  t.match((await cli('events --event-type Added --event-type Lost')).out, /counter\/b 1 Added/)
  t.match(await cli('events counter a --event-type Lost --upcast'), { code: 0, out: '' })
  t.match(await cli('events countr'), { code: 0, out: '', err: /^no events of type "countr"\n$/ })
  t.strictSame(JSON.parse((await cli('query sum echo id=x limit:=3 --json')).out), { id: 'x', limit: 3 })
  t.match((await cli('query sum all')).out, /^id +events\na +2\nb +1\n$/)
  t.match(JSON.parse((await cli('status --json')).out), {
    members: [{ peerId: '12D3KooWTest' }],
    problems: [],
  })
  t.match((await cli('status')).out, /topic events, scope default[\s\S]*test \(this\)[\s\S]*No problems\./)
  t.match(
    (await cli('status')).out,
    /\ndisk +5\.0 of 10\.0 GiB free, full in 90 days at the rate of the last week\n/,
  )
  t.match(JSON.parse((await cli('members --json')).out), [{ name: 'test', reachable: true }])
  t.match((await cli('placement')).out, / 01234\n/)
  t.match((await cli('placement')).out, /test {2}LLLLL {2}leads 4/)
  t.match(JSON.parse((await cli('placement --json')).out), { nodes: [{ leads: 4 }] })
  const { out } = await cli('explain counter a')
  t.match(
    out,
    /^counter\/a\npartition +\d of 4, by its hash[\s\S]*leader +test 12D3KooWTest, term \d+, since 2\d{3}-/,
  )
  t.match(out, /test +leader, voter +1 +\d+ +0 +yes +12D3KooWTest\n/)
  t.match(out, /[\d-]{10}T[\d:.]{12}Z {2}term \d+ {2}test elected: \w/)
  t.match(out, /sum +test +running +\d+ +0\n/)
  t.match(out, /[\d-]{10}T[\d:.]{12}Z +Add +too_much +at most 1000\n\nThe nodes may not remember refusals/)
  t.match(out, /\n\nNo problems with this partition.\n$/)
  const explained = await node.explain('counter', 'a')
  const { term, aggregate } = explained
  t.match(JSON.parse((await cli('explain counter a --json')).out), { leader: { name: 'test' }, term })
  const pending = { commands: 1, oldest: [{ aggregate, commandId: 'c-1', index: 2 }], reads: 0 }
  node.explain = async () => ({ ...explained, pending })
  t.match(
    (await cli('explain counter a')).out,
    /pending +1 command and 0 reads\n +index 2: counter\/a, command c-1\n/,
  )
})

t.test('keep-cluster asks the node', async t => {
  const { node, cli } = await setUp(t)
  t.match(await cli('keep-cluster'), { code: 2, err: /already accepts commands/ })
  node.keepCluster = async () => {}
  t.match(await cli('keep-cluster'), { code: 0, out: /stays separate/ })
  t.strictSame(JSON.parse((await cli('keep-cluster --json')).out), { kept: true })
})

t.test('left-behind lists what has no file, and says what it cannot find', async t => {
  const { cli } = await setUp(t)
  t.match(await cli('left-behind'), { code: 0, out: 'nothing is left behind\n' })
  t.match(await cli('left-behind drop process payment'), {
    code: 5,
    err: /"payment" has left nothing behind/,
  })
  t.match(await cli('left-behind drop query payment'), { code: 2, err: /allowed: handler, process/ })
  t.match(await cli('left-behind all'), { code: 2, err: /allowed: drop, hand-over/ })
})

t.test('consumers are listed, made and removed, and what they have parked is handled', async t => {
  const { cli, node } = await setUp(t)
  /** Fails the only event, which the consumer then parks. */
  async function park(): Promise<void> {
    const { lease } = await node.consumers.pull('mail', { max: 1 })
    await node.consumers.nack('mail', lease ?? 'no event was delivered', { error: 'no' })
    await eventually(async () => (await node.consumers.parked('mail'))[0]?.state === 'parked', 'it is parked')
  }
  await cli('send-command counter a Add by:=1')
  t.match(await cli('consumers create mail --from start --type counter --max-attempts 1'), { code: 0 })
  await park()
  t.match((await cli('consumers')).out, /^consumer +state +behind .*\nmail +running +0 +0 +1 +\d+ s.*\n$/)
  t.match(JSON.parse((await cli('consumers --json')).out), [{ name: 'mail' }])
  t.match(await cli('consumers list'), { code: 2, err: /has no command "list"; allowed: create, reset/ })
  t.match(await cli('consumers create mail --max-attempts none'), { code: 2, err: /--max-attempts/ })
  t.match(await cli('consumers reset mail'), { code: 2, err: /--from/ })
  const parked = await cli('consumers parked mail')
  t.match(
    parked.out,
    /^mail: 1 failed\nentry .* reason\ncounter\/a\/1 +counter\/a +Added +failed +1 .* no\n$/,
  )
  t.equal((await cli('consumers parked')).out, parked.out, 'of every consumer that has any')
  t.match(JSON.parse((await cli('consumers parked mail --json')).out), [
    { consumer: 'mail', events: [{ event: 'counter/a/1' }] },
  ])
  t.match(JSON.parse((await cli('consumers parked --json')).out), [{ consumer: 'mail', events: [{}] }])
  t.match(await cli('consumers parked mial'), { code: 5, err: /no consumer "mial"[\s\S]*mail/ })
  t.match(await cli('consumers retry mail a'), { code: 0, out: '1 queued for redelivery\n' })
  await park()
  const no = { isTTY: true, stdin: terminal('n\n') }
  t.match(await cli('consumers drop mail --all', no), {
    code: 2,
    err: /nothing was dropped/,
  })
  t.match(await cli('consumers drop mail --all'), { code: 2, err: /add --yes/ })
  t.match(await cli('consumers drop mail --all --yes', no), { code: 0, out: '1 dropped\n' })
  t.match(await cli('consumers drop mail'), { code: 2, err: /name what to drop/ })
  const refused = { isTTY: true, stdin: terminal('n\n') }
  t.match(await cli('consumers remove mail', refused), { code: 2, err: /nothing was removed/ })
  t.match(await cli('consumers reset mail --from start', { ...refused, stdin: terminal('n\n') }), {
    code: 2,
    err: /will restart from start, and discard its parked events.*nothing was changed/s,
  })
  t.match(await cli('consumers reset mail --from start'), { code: 0 }, 'scripts are not asked')
  t.match(await cli('consumers reset mail --from now'), { code: 0, out: /mail/ })
  t.match(await cli('consumers remove mail'), { code: 0, out: 'consumer mail is removed\n' })
})

t.test('lost keys are shown, and declared lost only by whoever means it', async t => {
  const { cli, node } = await setUp(t)
  t.equal((await cli('forget --lost-keys --status')).out, 'no key is missing\n')
  const lost = { keys: 2, events: 3, aggregates: [{ type: 'counter', id: 'a' }], notAsked: ['other'] }
  node.lostKeys = async () => lost
  node.forgetLostKeys = async () => lost
  t.match(
    (await cli('forget --lost-keys --status')).out,
    /^2 keys are missing, and 3 events cannot be read without them\. Affected: counter\/a and others\nother did not report/,
  )
  t.match(await cli('forget --lost-keys'), { code: 2, err: /no terminal to confirm it on; add --yes/ })
  t.match(await cli('forget --lost-keys --yes'), { code: 0, out: /^2 keys are declared lost/ })
  t.match(JSON.parse((await cli('forget --lost-keys --yes --json')).out), { keys: 2, events: 3 })
  for (const line of ['forget', 'forget customer-1 --lost-keys'])
    t.match(await cli(line), { code: 2, err: /name either a subject or --lost-keys/ })
})

t.test('who lets a node leave hears before how many copies will be left', async t => {
  const { node } = await setUp(t)
  const status = await node.status()
  const see = (names: string, replicas = 3): Parameters<typeof fewerCopies>[0] => ({
    cluster: { ...status.cluster, replicas },
    members: [...names].flatMap(name =>
      status.members.slice(0, 1).map(one => ({ ...one, peerId: name, state: 'active' as const })),
    ),
  })
  t.equal(fewerCopies(see('abcd'), 'a'), null)
  t.match(
    fewerCopies(see('abc'), 'a'),
    /^2 members .* are left, but 3 replicas are configured: every partition will have 2, of which 1 votes, .* only one machine\. Add a node first$/,
  )
  t.match(fewerCopies(see('ab'), 'a'), /^1 member .* every partition will have 1\. Add/)
  t.match(fewerCopies(see('abcde', 5), 'a'), /every partition will have 4, of which 3 vote\. Add/)
  t.equal(fewerCopies(see('abc'), 'somebody else'), null)
})

const noController = () => Promise.reject(new GlynError('UNAVAILABLE', 'there is no controller here'))

t.test('leave shows how far it is, and what it waits for', async t => {
  const { cli, node } = await setUp(t)
  t.match(await cli('leave'), { code: 2, err: /is the last one that holds replicas/ })
  node.leave = async ({ onProgress } = {}) => {
    for (const replicas of [2, 1, 0])
      onProgress?.({ replicas, leads: replicas, total: 2, waitsFor: replicas === 1 ? ['somebody'] : [] })
  }
  const text = await cli('leave')
  t.equal(text.code, 0)
  t.match(text.out, /^the node has left the cluster/)
  t.match(
    text.err,
    /^warning: .* replicas are configured: .*; to keep this node, run glyn-node leave --cancel\n/,
  )
  t.match(
    text.err,
    /^warning: 0 members that hold replicas are left, but 3 replicas are configured: .*\n0 of 2 replicas moved\n1 of 2 replicas moved\nwaiting: somebody\n2 of 2 replicas moved\n/,
  )
  const json = await cli('leave --json')
  t.strictSame(
    json.out
      .trim()
      .split('\n')
      .map(line => JSON.parse(line)),
    [
      { event: 'leaving', replicas: 2, leads: 2, total: 2, waitsFor: [] },
      { event: 'leaving', replicas: 1, leads: 1, total: 2, waitsFor: ['somebody'] },
      { event: 'leaving', replicas: 0, leads: 0, total: 2, waitsFor: [] },
      { event: 'left' },
    ],
  )
  t.match(await cli('leave --cancel'), { code: 0, out: /^the node stays/ })
  node.cancelLeave = noController
  const cancel = await cli('leave --cancel')
  t.equal(cancel.code, 4)
  t.match(cancel.err, /there is no controller here/)
})

t.test('what is not there exits 5', async t => {
  const { cli } = await setUp(t)
  for (const line of ['state counter none', 'events counter none', 'members remove nobody']) {
    t.equal((await cli(line)).code, 5, line)
  }
})

t.test('no node exits 4 and says how to start one; a command is tried until its timeout first', async t => {
  const cwd = await createFolder(t)
  const status = await runCli(cwd, ['status'])
  t.equal(status.code, 4)
  t.match(status.err, /no node answers at .*control\.sock.*glyn-node start/)
  const startedAt = performance.now()
  const sent = await runCli(cwd, ['send-command', 'counter', 'a', 'Add', '--timeout', '300ms', '--json'])
  t.equal(sent.code, 4)
  t.ok(performance.now() - startedAt > 100)
  t.match(JSON.parse(sent.err), {
    error: { code: 'NODE_NOT_RUNNING', retryable: true, details: { commandId: String } },
  })
})

t.test('a command that was not answered is sent again with the same id', async t => {
  const { cli, node } = await setUp(t)
  let failures = 2
  node.before(() => {
    failures -= 1
    if (failures >= 0) throw new GlynError('UNAVAILABLE', 'no majority')
  })
  t.equal((await cli('send-command counter a Add by:=1')).code, 0)
  t.equal(node.executed.length, 3)
  t.equal(new Set(node.executed.map(({ options }) => options.commandId)).size, 1)
  t.same(
    node.executed.map(({ options }) => options.retry === true),
    [false, true, true],
    'the first attempt may still arrive, and the node is told',
  )
})

t.test('--retry sends a command again that had no answer', async t => {
  const { cli, node } = await setUp(t)
  t.equal((await cli('send-command counter a Add by:=1 --id one')).code, 0)
  t.match(await cli('send-command counter a Add by:=1 --id one --retry'), {
    code: 0,
    out: /replayed from an earlier attempt/,
  })
  t.equal(node.executed.at(-1)?.options.retry, true)
  const mistake = await cli('send-command counter a Add by:=1 --retry')
  t.match(mistake, { code: 2, err: /--retry needs --id/ })
})

t.test('what to do next speaks of a command id only where a command was sent', async t => {
  const { cli, node } = await setUp(t)
  node.before(() => {
    throw new GlynError('UNAVAILABLE', 'no majority')
  })
  const sent = await cli('send-command counter a Add by:=1 --timeout 100ms')
  t.match(sent, { code: 4, err: /What to do: .* again with --id [0-9a-f-]{36} --retry is safe[.;]/ })
  const odd = await cli("send-command counter a Add by:=1 --timeout 100ms --id it's")
  t.match(odd, { err: /with --id 'it'\\''s' --retry is safe/ }, 'ready for a shell')
  node.cancelLeave = noController
  const left = await cli('leave --cancel')
  t.match(left, { code: 4, err: /What to do: check `glyn-node status`, and try again\./ })
})

t.test('--url takes the token from the environment or a file', async t => {
  const { cli, cwd, server } = await setUp(t)
  await writeFile(join(cwd, 'token'), 'secret\n')
  t.equal((await cli(`status --url ${server.url}`)).code, 2)
  t.equal((await cli(`status --url ${server.url}`, { env: { GLYN_HTTP_TOKEN: 'secret' } })).code, 0)
  t.equal((await cli(`status --url ${server.url} --http-token-file token`)).code, 0)
  t.equal((await cli('status', { env: { GLYN_URL: server.url ?? '', GLYN_HTTP_TOKEN: 'secret' } })).code, 0)
})

t.test(
  'events --follow shows what was and what comes, of one aggregate and of all, until it is stopped',
  async t => {
    const { cwd, node, cli } = await setUp(t)
    await cli('send-command counter a Add by:=1')
    for (const argv of [
      ['events', 'counter', 'a', '--follow', '--json'],
      ['events', '--follow', '--json'],
    ]) {
      const io = createMemoryIo(cwd)
      const ended = run(argv, io)
      const lines = (): string[] => io.out().split('\n').slice(0, -1)
      const reach = (count: number) => eventually(() => lines().length >= count, `${count} lines`)
      const before = (await node.loadEvents('counter', 'a')).length
      await reach(before)
      await node.execute('counter', 'a', { type: 'AddTwice', data: { by: 1 } })
      await reach(before + 2)
      t.strictSame(
        lines().map(line => JSON.parse(line).sequence),
        Array.from({ length: before + 2 }, (_, place) => place + 1),
      )
      io.signal('SIGINT')
      t.equal(await ended, 0)
    }
  },
)

t.test('events of one aggregate begin at a sequence, or at a place of the stream', async t => {
  const { cli, node } = await setUp(t)
  for (const id of ['a', 'b', 'a', 'a']) await node.execute('counter', id, { type: 'Add', data: { by: 1 } })
  const [first] = await node.loadEvents('counter', 'a')
  const read = async (from: string) => {
    const { out, err } = await cli(`events counter a --json --from ${from}`)
    return out === ''
      ? err
      : out
          .trim()
          .split('\n')
          .map(line => (JSON.parse(line) as { id: string }).id)
  }
  t.same(await read('2'), ['counter/a/2', 'counter/a/3'])
  t.same(await read(`${first?.position.partition}:${first?.position.index}`), ['counter/a/2', 'counter/a/3'])
  t.same(await read('now'), '')
  t.match(await read('soon'), /--from is .*soon/)
  t.match((await cli('events countr a --follow')).err, /counter/)
})

t.test('a terminal that is closed ends a command as SIGTERM does', async t => {
  const signals: NodeJS.Signals[] = []
  const forget = processIo().onStopSignal(signal => signals.push(signal))
  for (const signal of ['SIGHUP', 'SIGTERM', 'SIGINT'] as const) process.emit(signal, signal)
  forget()
  t.strictSame(signals, ['SIGHUP', 'SIGTERM', 'SIGINT'])
})

t.test('what is written to a terminal that was closed is not waited for', async t => {
  const closed = new Writable({
    write: (_chunk, _encoding, done) => done(Object.assign(new Error('write EIO'), { code: 'EIO' })),
  }).on('error', () => {})
  await writeLine(closed, 'ready')
  await writeLine(closed, 'ready')
  t.match(closed.errored, { code: 'EIO' })
})

t.test('init writes a tsconfig.json, unless the project has its own settings', async t => {
  t.match((await runCli(await createFolder(t), ['init'])).out, 'tsconfig.json')
  for (const name of ['tsconfig.json', 'jsconfig.json']) {
    const cwd = await createFolder(t)
    await writeFile(join(cwd, name), '{}')
    t.notMatch((await runCli(cwd, ['init'])).out, 'tsconfig.json')
    t.equal(await readFile(join(cwd, name), 'utf8'), '{}')
  }
})

t.test('init makes a config folder once', async t => {
  const cwd = await createFolder(t)
  const first = await runCli(cwd, ['init', 'bank'])
  t.equal(first.code, 0)
  t.match(first.out, 'bank/config/aggregates/bank-account.ts')
  t.match(first.out, '\n  cd bank && npm install && npm run check && npm test\n  npm run dev\n')
  t.match(await readFile(join(cwd, 'bank', 'config', 'glyn.yaml'), 'utf8'), 'topic: bank_events')
  const second = await runCli(cwd, ['init', 'bank'])
  t.equal(second.code, 2)
  t.match(second.err, /nothing was written.*bank\/config\/glyn\.yaml/)
  const ofProject = await runCli(cwd, ['init', 'other'], { env: { npm_command: 'exec' } })
  t.match(ofProject.out, '\n  cd other && npx glyn-node send-command')
})

t.test('init says that its files are ES modules where the project says otherwise', async t => {
  const cwd = await createFolder(t)
  const mark = join(cwd, 'config', 'package.json')
  await writeFile(join(cwd, 'package.json'), '{ "type": "commonjs" }')
  t.match((await runCli(cwd, ['init'])).out, 'config/package.json')
  t.match(JSON.parse(await readFile(mark, 'utf8')), { type: 'module' })
  await rm(join(cwd, 'config'), { recursive: true })
  await writeFile(join(cwd, 'package.json'), '{ "type": "module" }')
  t.notMatch((await runCli(cwd, ['init'])).out, 'package.json')
  t.notOk(existsSync(mark))
})

t.test('keygen writes a secret for its owner, once', async t => {
  const cwd = await createFolder(t)
  t.equal((await runCli(cwd, ['keygen'])).code, 0)
  const key = await readFile(join(cwd, 'swarm.key'), 'utf8')
  t.match(key, /^\/key\/swarm\/psk\/1\.0\.0\/\n\/base16\/\n[0-9a-f]{64}/)
  t.equal((await stat(join(cwd, 'swarm.key'))).mode & 0o777, 0o600)
  const again = await runCli(cwd, ['keygen'])
  t.equal(again.code, 2)
  t.match(again.err, /swarm\.key already exists, and nodes may be using it/)
  t.equal(await readFile(join(cwd, 'swarm.key'), 'utf8'), key)
})

t.test('every command has a help with examples', async t => {
  const cwd = await createFolder(t)
  const names = [
    'start',
    'dev',
    'send-command',
    'state',
    'events',
    'query',
    'sql',
    'status',
    'members',
    'publish',
    'subscribers',
    'leave',
    'placement',
    'init',
    'keygen',
    'completion',
    'demo',
  ]
  t.equal((await runCli(cwd, [])).code, 2, 'a command is needed')
  const { out, code } = await runCli(cwd, ['--help'])
  t.equal(code, 0)
  for (const name of names) {
    t.match(out, name)
    const help = await runCli(cwd, [name, '--help'])
    t.equal(help.code, 0)
    t.match(help.out, new RegExp(`Usage: glyn-node ${name}[\\s\\S]*Examples:\\n(  # .*\\n)?  \\$ `), name)
  }
  t.match((await runCli(cwd, ['--version'])).out, /^\d+\.\d+\.\d+\n$/)
})

t.test('in a project, all that is printed says npx where it names a command', async t => {
  const { cli, cwd, node } = await setUp(t)
  const env = { npm_command: 'exec' }
  const { out } = await runCli(cwd, ['--help'])
  for (const [, name = ''] of out.matchAll(/^ {2}([a-z][a-z-]+) .*\S$/gm))
    t.equal(asCalled({ env }, `see glyn-node ${name}`), `see npx glyn-node ${name}`)
  const alone = /(?<!npx )glyn-node (?:[a-z]+ ?[a-z-]*|--help)/
  for (const name of ['--help', 'start --help', 'queries retry --help'])
    t.notMatch((await cli(name, { env })).out.replace(/^Usage:.*/, ''), alone, name)
  t.match((await cli('state counter nobody', { env })).code, 5)
  await node.close()
  t.match((await cli('status --data-dir nowhere', { env })).err, '`npx glyn-node start`')
  t.equal(
    asCalled({ env }, 'a mistake in glyn-node; glyn-node needs'),
    'a mistake in glyn-node; glyn-node needs',
  )
})

t.test('help says which options are required, and who takes --peer', async t => {
  const { cli } = await setUp(t)
  t.match((await cli('restore --help')).out, /--data-dir <dir> +required; /)
  t.match((await cli('token create --help')).out, /--may <permission> +required; /)
  t.match((await cli('start --help')).out, /--topic <topic> +required, here/)
  for (const name of ['status', 'explain', 'placement', 'query', 'publish', 'subscribers', 'stats'])
    t.match((await cli(`${name} --help`)).out, '--peer <address>', name)
  t.match(await cli('queries --peer node-1:4001'), { code: 2, err: /--data-dir or --url/ })
})

t.test('colours on a terminal only, and never with NO_COLOR', async t => {
  const { cli } = await setUp(t)
  const isColoured = ({ out }: CliResult): boolean => out.includes('\u001b[')
  t.ok(isColoured(await cli('status', { isTTY: true })))
  t.notOk(isColoured(await cli('status', { isTTY: true, env: { NO_COLOR: '1' } })))
  t.notOk(isColoured(await cli('status')))
})

t.test('a log is a line for each record: short on a terminal, whole for programs', async t => {
  const partitions = Array.from({ length: 33 }, (_, partition) => partition)
  const say = (isTTY: boolean): string => {
    const io = createMemoryIo('/', { isTTY, env: { NO_COLOR: '1' } })
    createStderrLog(io, { level: 'info' }).info({ partitions, reason: 'asked to' }, 'this node leads')
    return io.err()
  }
  t.match(say(true), /^[\d:]{8}[+-][\d:]{5} this node leads partitions=0,1,2,… \(33\) reason="asked to"\n$/)
  const [line = '', ...others] = say(false).split('\n')
  t.match(JSON.parse(line), { partitions, reason: 'asked to', msg: 'this node leads' })
  t.strictSame(others, [''])
  const io = createMemoryIo('/', { isTTY: true, env: { NO_COLOR: '1' } })
  createStderrLog(io, { level: 'info' }).error({ err: new Error('no disk'), peer: 'n1' }, 'it failed')
  t.match(io.err(), /error: it failed peer=n1\n {4}Error: no disk\n {4}at /)
})
