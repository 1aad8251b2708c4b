// A small application whose files the tests of `check` edit, and a node with its history.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Test } from 'tap'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import type { NodeTuning } from '../../../src/node/node-tuning.ts'
import type { ReleaseFinding } from '../../../src/offline/check/finding.ts'
import { loadApplication } from '../../../src/testing/cluster/load-application.ts'
import { createFolder } from '../../support/memory-io.ts'
import { createServedWorld } from '../../support/served-world.ts'

/** File contents by path. */
export type Files = Readonly<Record<string, string>>

export const shop: Files = {
  'aggregates/order.js': `import { defineAggregate } from 'glyn-node'
    import { z } from 'glyn-node/zod'
    export default defineAggregate({ type: 'order', emptyState: { total: 0 }, events: ['Opened', 'Expired'],
      commands: { Open: z.object({ cents: z.int(), email: z.string() }), Expire: z.object({}) },
      eventSchemas: { Opened: z.object({ cents: z.int() }) },
      handle: (_, { type, data }) => ({ type: type === 'Open' ? 'Opened' : 'Expired', data }),
      apply: (state, event) => event.type === 'Opened' ? { total: event.data.cents } : state })`,
  'queries/orders.js': `import { defineQuery } from 'glyn-node'
    export default defineQuery({ name: 'orders', filter: { aggregateTypes: ['order'], eventTypes: ['Opened'] },
      init: db => db.exec('create table if not exists orders (id text primary key, total integer not null)'),
      handle(id, events, { db }) { for (const { data } of events) db.prepare('insert into orders values (?, ?)').run(id, data.cents) } })`,
  'processes/hold.js': `import { after, again, defineProcess, every, send } from 'glyn-node'
    export default defineProcess({ name: 'hold', filter: { aggregateTypes: ['order'], eventTypes: ['Opened'] },
      correlate: event => event.aggregate.id, emptyState: {},
      react: (state, event, timer) => [after('10m', send('order', event.aggregate.id, { type: 'Expire' }), { name: 'hold' })] })`,
  'handlers/mail.js': `import { defineHandler } from 'glyn-node'
    export default defineHandler({ name: 'mail', filter: { eventTypes: ['Expired'] }, handle() {} })`,
}

/** Replaces `from` in the files whose path starts with `folder`. Throws if that changes nothing. */
export function edited(
  files: Files,
  ...edits: readonly (readonly [folder: string, from: string | RegExp, to: string])[]
): Files {
  return edits.reduce((before, [folder, from, to]) => {
    const after = Object.entries(before).map(
      ([path, text]) => [path, path.startsWith(folder) ? text.replaceAll(from, to) : text] as const,
    )
    if (after.every(([path, text]) => text === before[path]))
      throw new Error(`no file in ${folder} contains ${from}`)
    return Object.fromEntries(after)
  }, files)
}

export const without = (files: Files, folder: string): Files =>
  Object.fromEntries(Object.entries(files).filter(([path]) => !path.startsWith(folder)))

/** Returns a function that writes a new config directory, and returns its path. */
export function createConfigs(folder: string): (files: Files) => string {
  let count = 0
  return files => {
    count += 1
    const config = join(folder, `release-${count}`)
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(config, path)), { recursive: true })
      writeFileSync(join(config, path), text)
    }
    return config
  }
}

export async function openOrders(node: Pick<GlynNode, 'execute'>, count: number): Promise<void> {
  for (let number = 1; number <= count; number += 1)
    await node.execute('order', `o-${number}`, {
      type: 'Open',
      data: { cents: 4710 + number, email: 'ann@example.org' },
    })
}

export interface Report {
  readonly ok: boolean
  readonly isComplete: boolean
  readonly events: number
  readonly findings: readonly ReleaseFinding[]
}

export const textsOf = ({ findings }: Report, state: ReleaseFinding['state']): readonly string[] =>
  findings
    .filter(one => one.state === state)
    .map(({ kind, name, text }) => `${`${kind} ${name}`.trim()}: ${text}`)

/** Runs these files on a node on virtual time, with three open orders. */
export async function runShop(
  t: Test,
  files = shop,
  { orders = 3, partitions = 2, tuning = {} as NodeTuning } = {},
) {
  const folder = await createFolder(t)
  const write = createConfigs(folder)
  const running = write(files)
  const world = await createServedWorld(t)
  const { aggregates, handlers, processes } = await loadApplication({ configDirectory: running })
  const node = await world.start('data', { aggregates, handlers, processes, partitions }, tuning)
  await openOrders(node, orders)
  await world.advance(2000)
  const cli = (next: Files, flags = '') =>
    world.cli(`check --config ${write(next)} --against ${running} ${flags}`.trim())
  return {
    folder,
    write,
    world,
    node,
    cli,
    async check(next: Files, flags = ''): Promise<Report & { readonly code: number }> {
      const { code, out, err } = await cli(next, `--json ${flags}`)
      if (out === '') throw new Error(err)
      return { code, ...(JSON.parse(out) as Report) }
    },
  }
}
