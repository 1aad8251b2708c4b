// The event types of a reader include the events that glyn-node adds. `types.system.ts` compiles this file.
import {
  type Aggregate,
  type AnyHandler,
  type Command,
  defineAggregate,
  defineHandler,
  defineProcess,
  defineQuery,
  type EnvelopesOf,
  type GlynNode,
  type Removed,
} from 'glyn-node'
import { z } from 'zod'
import { same } from './same.ts'

type Place = Command<'Place', { email: string }>
type Placed = { type: 'Placed'; data: { email: string } }
const base = {
  type: 'order',
  emptyState: 0,
  handle: (_state: number, { data }: Place): Placed => ({ type: 'Placed', data }),
  apply: (state: number, _event: Placed) => state,
}
const rule = { events: ['Placed'], keepFor: '90d' } as const

const plain = defineAggregate(base)
const ending = defineAggregate({ ...base, ends: { events: ['Placed'], keepFor: '90d' } })
const carrying = defineAggregate({ ...base, carry: rule })
const personal = defineAggregate({
  type: 'order',
  emptyState: 0,
  commands: { Place: z.object({ email: z.string() }) },
  handle: (_state, { data }) => ({ type: 'Placed', data }),
  apply: state => state,
  subject: (event, id) => (event.data.email === '' ? undefined : id),
})
same<EnvelopesOf<typeof plain>['type'], 'Placed'>()
same<EnvelopesOf<typeof ending>['type'], 'Placed' | 'glyn.Removed'>()
same<EnvelopesOf<typeof carrying>['type'], 'Placed' | 'glyn.Removed'>()
same<EnvelopesOf<typeof personal>['type'], 'Placed' | 'glyn.Forgotten'>()
export const annotated: Aggregate<number, Place, Placed> = ending

// The same holds with type arguments.
const declaredPlain = defineAggregate<number, Place, Placed>(base)
const declaredEnding = defineAggregate<number, Place, Placed>({ ...base, ends: rule })
const declaredPersonal = defineAggregate<number, Place, Placed>({ ...base, subject: (_event, id) => id })
const declaredBoth = defineAggregate<number, Place, Placed>({
  ...base,
  carry: rule,
  subject: ({ data }) => data.email,
})
same<EnvelopesOf<typeof declaredPlain>['type'], 'Placed'>()
same<EnvelopesOf<typeof declaredEnding>['type'], 'Placed' | 'glyn.Removed'>()
same<EnvelopesOf<typeof declaredPersonal>['type'], 'Placed' | 'glyn.Forgotten'>()
same<EnvelopesOf<typeof declaredBoth>['type'], 'Placed' | 'glyn.Removed' | 'glyn.Forgotten'>()

defineHandler({
  name: 'mail',
  filter: { aggregates: [ending] },
  // @ts-expect-error: glyn.Removed has no email address
  handle: event => void event.data.email,
})
defineHandler({
  name: 'mail',
  filter: { aggregates: [ending, personal], eventTypes: ['Placed'] },
  handle: event => same<typeof event.type, 'Placed'>(),
})
defineQuery({
  name: 'orders',
  filter: { aggregates: [plain, ending, personal] },
  handle(_id, events) {
    for (const { type, data } of events) {
      same<typeof type, 'Placed' | 'glyn.Removed' | 'glyn.Forgotten'>()
      if (type === 'glyn.Removed') same<typeof data, Removed>()
    }
  },
})
defineProcess({
  name: 'orders',
  filter: { aggregates: [personal] },
  correlate: event => same<typeof event.type, 'Placed' | 'glyn.Forgotten'>() ?? null,
  emptyState: {},
  react: () => [],
})
export async function follow(node: GlynNode): Promise<void> {
  for await (const { type } of node.subscribe({ from: 'start', filter: { aggregates: [ending] } }))
    same<typeof type, 'Placed' | 'glyn.Removed'>()
}

// Any aggregate can be deleted. Its readers opt in, also where any definition is expected.
export const handlers: readonly AnyHandler[] = [
  defineHandler({
    name: 'mail',
    filter: { aggregates: [plain] },
    handle: event => same<typeof event.type, 'Placed'>(),
  }),
  defineHandler({
    name: 'mail',
    filter: { aggregates: [plain] },
    handlesRemoved: true,
    handle: event => same<typeof event.type, 'Placed' | 'glyn.Removed'>(),
  }),
]
defineQuery({
  name: 'orders',
  filter: { aggregates: [plain] },
  handlesRemoved: true,
  handle(_id, events) {
    for (const { type } of events) same<typeof type, 'Placed' | 'glyn.Removed'>()
  },
})
defineProcess({
  name: 'orders',
  filter: { aggregates: [plain] },
  handlesRemoved: true,
  correlate: event => same<typeof event.type, 'Placed' | 'glyn.Removed'>() ?? null,
  emptyState: {},
  react: () => [],
})
