// Clusters on virtual time whose archives the command line restores.
import { join } from 'node:path'
import type { Test } from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { createNode } from '../../../src/node/create-node.ts'
import type { NodeOptions } from '../../../src/options/node-options.ts'
import type { World } from '../../support/virtual-cluster.ts'

export const archive = 's3://archive'

export const member = defineAggregate({
  type: 'member',
  emptyState: { email: '' },
  claims: ({ email }) => (email === '' ? [] : [`email:${email}`]),
  handle: (_state, { data }: { type: 'Give'; data: { email: string } }) => ({ type: 'EmailGiven', data }),
  apply: (_state, { data }: { type: 'EmailGiven'; data: { email: string } }) => data,
})

const counting = {
  emptyState: { count: 0 },
  events: ['Added'],
  snapshotEvery: 5,
  handle: (_state: { count: number }, { data }: { type: 'Add'; data: { text: string } }) =>
    ({ type: 'Added', data }) as const,
  apply: ({ count }: { count: number }) => ({ count: count + 1 }),
} as const

export const note = defineAggregate({ type: 'note', ...counting })
export const seat = defineAggregate({ type: 'seat', grouped: true, ...counting })
export const aggregates = [member, note, seat]

type Executing = Pick<GlynNode, 'execute'>

export const give = (node: Executing, id: string, email: string) =>
  node.execute('member', id, { type: 'Give', data: { email } })

export const add = (node: Executing, id: string, text = 'x', type = 'note') =>
  node.execute(type, id, { type: 'Add', data: { text } })

/** Waits for a restore point with everything so far. Returns a time just after it, and the archive's newest object. */
export async function archived(world: World): Promise<{ readonly at: string; readonly object: string }> {
  await world.advance(11_000)
  const at = new Date(world.clock.wallTime()).toISOString()
  await world.advance(100)
  return {
    at,
    object:
      world
        .bucket(archive)
        .names()
        .findLast(name => /\/\d{10}-\d{10}$/.test(name)) ?? '',
  }
}

export async function startRestored(
  t: Test,
  folder: string,
  name: string,
  options: Partial<NodeOptions> = {},
) {
  const node = await createNode({ topic: 'test', dataDirectory: join(folder, name), aggregates, ...options })
  t.teardown(() => node.close())
  return node
}
