// A process whose list of refused commands is full: nobody else waits for room, and what found none is neither lost nor forgotten.
import t from 'tap'
import {
  type RefusedCommands,
  refusedKey,
  refusedMax,
} from '../../../src/readers/dead-letters/refused-commands.ts'
import { send } from '../../../src/readers/process/actions.ts'
import { defineProcess } from '../../../src/readers/process/define-process.ts'
import { createPartition } from '../../readers/reactions/one-partition.ts'

const list = refusedKey('greet')

/** `isCorrect`: its code. Instances x… fail otherwise, and what lost… sends has no target. */
const greet = (isCorrect: boolean) =>
  defineProcess({
    name: 'greet',
    attempts: 1,
    startFrom: 'beginning',
    emptyState: {},
    filter: { eventTypes: ['Placed'] },
    correlate: ({ aggregate }) => aggregate.id,
    react(_, { aggregate: { id } }) {
      if (id.startsWith('x') && !isCorrect) throw new Error('nobody had thought of it')
      return [send(id.startsWith('lost') ? 'odrer' : 'order', id, { type: 'Greet' })]
    },
  })

function start() {
  const world = createPartition()
  const lead = (isCorrect: boolean) =>
    world.lead({ processes: [{ definition: greet(isCorrect), file: null }] })
  const settle = (entry: string) =>
    world.execute({
      aggregate: list,
      command: { type: 'Settle', data: { entry } },
      commandId: `s-${entry}`,
      metadata: {},
    })
  const leader = lead(false)
  const full = Array.from({ length: refusedMax }, (_, number) => [`e-${number}`, null])
  world.setState(list, Object.fromEntries(full))
  const listed = (): string[] =>
    Object.keys(world.stateOf(list) as RefusedCommands).filter(entry => !entry.startsWith('e-'))
  return { world, lead, leader, settle, listed }
}

t.test('others go on, more than are read at a time, and what waits is listed when there is room', async t => {
  const { world, leader, settle, listed } = start()
  for (let number = 0; number < 1250; number += 1) world.happen(`x${number}`)
  world.happen('well')
  await leader.settle()
  t.strictSame(world.eventsOf('well'), ['Placed', 'Greet'])
  t.match(leader.reactions.status(), [
    { state: 'retrying', lastError: { message: /x0 failed .* refused commands is full/ } },
  ])
  t.strictSame(listed(), [])
  await settle('e-1')
  await settle('e-2')
  await leader.settle(60)
  t.strictSame(listed(), ['1.0/x0', '1.0/x1'])
})

t.test('whoever leads next with corrected code has them told again', async t => {
  const { world, lead, leader, listed } = start()
  for (const id of ['x1', 'x2', 'x3']) world.happen(id)
  await leader.settle()
  t.strictSame(world.eventsOf('x3'), ['Placed'])
  const next = lead(true)
  await next.settle()
  for (const id of ['x1', 'x2', 'x3']) t.strictSame(world.eventsOf(id), ['Placed', 'Greet'], id)
  t.match(next.reactions.status(), [{ state: 'running', lag: 0 }])
  t.strictSame(listed(), [])
})

t.test('a command that nobody can take holds up nothing, either', async t => {
  const { world, leader, settle, listed } = start()
  world.happen('lost')
  await leader.settle(60)
  world.happen('lost')
  await leader.settle()
  t.match(leader.reactions.status(), [
    { lastError: { message: /Greet of lost to odrer\/lost .* refused commands is full/ } },
  ])
  await settle('e-1')
  await settle('e-2')
  await leader.settle(60)
  t.strictSame(listed(), ['1.0/lost', '3.0/lost'])
})
