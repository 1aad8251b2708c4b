// A leader must not take a checkpoint that it does not know yet for one that is past all events.
import t from 'tap'
import { checkpointOfReaction, describeOrphans } from '../../../src/readers/reaction-host/pending-readers.ts'

const last = { aggregate: { type: 'order', id: 'o1' }, partition: 1, index: 5 }

/** A partition in which `mail` took over from `old` at index 4. */
const partitionWith = (positions: Readonly<Record<string, number>>) =>
  ({
    cursors: { positionOf: (key: string) => positions[key] },
    left: () => ({ checkpointer: { standIns: () => ({ 'instead/handler/mail#handler/old': 4 }) } }),
  }) as never

t.test('a checkpoint includes the work that a handler took over, until that is done', async t => {
  const checkpointWith = (positions: Record<string, number>) =>
    checkpointOfReaction(partitionWith(positions), 'handler/mail')
  t.equal(checkpointWith({ 'handler/mail': 9, 'handler/old': 2 }), 2)
  t.equal(checkpointWith({ 'handler/mail': 9, 'handler/old': 4 }), 9)
  t.equal(checkpointWith({ 'handler/mail': 9 }), undefined)
  t.equal(checkpointWith({ 'handler/old': 4 }), undefined)
  t.equal(checkpointOfReaction(undefined, 'handler/mail'), undefined)
})

t.test('handlers without a file are pending until the leader has loaded their checkpoints', async t => {
  t.match(await describeOrphans(last, [], undefined), [{ text: /not known yet/, isLag: true }])
})
