// A note that needs action says so on every member, and still fails no health check.
import t from 'tap'
import { describeNotes } from '../../src/api/status/describe-problems.ts'
import { defineAggregate } from '../../src/index.ts'
import { createMetrics } from '../../src/server/metrics/metrics.ts'
import { createServedWorld } from '../support/served-world.ts'

/** Each node gets a definition of its own, as in separate processes. */
const options = () => ({
  partitions: 1,
  aggregates: [
    defineAggregate({
      type: 'purse',
      emptyState: {},
      snapshotEvery: 1,
      handle: () => ({ type: 'Used', data: {} }),
      apply: () => ({ usedAt: new Date(0) }),
    }),
  ],
})

t.test('the mark appears in the text, the JSON, the metrics and doctor', async t => {
  const world = await createServedWorld(t)
  const nodes = { a: await world.start('a', options()), b: await world.start('b', options()) }
  await world.advance(30_000)
  await nodes.a.execute('purse', 'p', { type: 'Use' })
  await world.advance(6000)
  const exposed: string[] = []
  for (const [name, node] of Object.entries(nodes)) {
    const status = await node.status()
    t.match(status.notes, [
      /^events are stored on two machines/,
      /^(on \w: )?aggregate purse\/p gets no snapshots/,
    ])
    t.strictSame(status.noteDetails, [
      { promise: 'copies', needsAction: false },
      { promise: 'aggregates', needsAction: true },
    ])
    const { code, out } = await world.cli(`status --check --data-dir ${name}`)
    t.equal(code, 0)
    t.match(
      out,
      /\nnote: {4}\[needs action\] (on \w: )?aggregate purse\/p gets no .*\nnote: {4}events are stored/,
    )
    const metrics = createMetrics(() => node)
    t.teardown(() => metrics.close())
    exposed.push(...(await metrics.expose()).text.split('\n'))
    const { checks } = JSON.parse((await world.cli(`doctor --json --data-dir ${name}`)).out)
    t.match(
      checks.filter(check => check.name === 'notes'),
      [{ state: 'warning', text: 'state.usedAt is a Date' }],
    )
  }
  t.strictSame(
    exposed.filter(line => /^glyn_notes_needing_action.* [^0]/.test(line)),
    ['glyn_notes_needing_action{promise="aggregates"} 1'],
    'only the node that found the note counts it',
  )
})

t.test('the notes of an earlier release are not marked', async t => {
  t.strictSame(describeNotes({ notes: ['old'] }), [{ text: 'old', needsAction: false }])
  t.strictSame(describeNotes({}), [])
})
