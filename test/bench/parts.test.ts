// Which parts of the bench run, and which NATS servers it refuses.
import { existsSync } from 'node:fs'
import t from 'tap'
import { natsIsMissing } from '../../bench/nats-version.ts'
import { parts, selectParts } from '../../bench/parts.ts'

const selected = (flags: Partial<Parameters<typeof selectParts>[0]>): string[] =>
  selectParts({ only: [], readme: false, manual: false, peers: false, ...flags }).map(({ name }) => name)

t.test('every part has its program', async t => {
  const missing = parts.filter(
    ({ name, isPeer }) =>
      !existsSync(new URL(`../../bench/${isPeer ? 'peers/' : ''}${name}.ts`, import.meta.url)),
  )
  t.same(missing, [])
})

t.test('the flags select parts', async t => {
  t.same(selected({ readme: true }), [
    'one-node',
    'three-nodes',
    'grouped-bank',
    'emmett',
    'restate',
    'nats',
    'nats-cluster',
    'workflows',
    'failover',
  ])
  t.same(selected({ only: ['history', 'nats'] }), ['nats', 'history'])
  const leftOut = (names: readonly string[]) =>
    parts.map(({ name }) => name).filter(name => !names.includes(name))
  t.same(leftOut(selected({})), [
    'emmett',
    'restate',
    'nats',
    'nats-cluster',
    'workflows',
    'overload',
    'log-throughput',
    'paired',
    'scale-out',
    'aged',
    'history',
  ])
  t.same(leftOut(selected({ peers: true })), [
    'workflows',
    'overload',
    'paired',
    'scale-out',
    'aged',
    'history',
  ])
})

t.test('a NATS server that cannot sync every write is refused', async t => {
  t.match(
    natsIsMissing('nats-server: v2.9.10\n'),
    /^nats-server 2\.9\.10 lacks "sync_interval: always".*2\.10 or newer/,
  )
  t.match(natsIsMissing(null), /was not found/)
  t.match(natsIsMissing('something else'), /printed no version/)
  for (const version of ['2.10.0', '2.15.1', '3.0.0'])
    t.equal(natsIsMissing(`nats-server: v${version}`), null)
})
