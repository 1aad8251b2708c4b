// `personal` must classify every field, and each stand-in has the type of its field.
import { type AnyAggregate, type Command, type DomainEvent, defineAggregate } from 'glyn-node'
import { z } from 'zod'
import type { KeptEventOf } from '../../src/core/aggregate/aggregate-types.ts'
import { same } from './same.ts'

type PersonalNames<Definition extends AnyAggregate> = NonNullable<Definition['~types']>['personal']
type PersonalFieldOf<Definition extends AnyAggregate, Type> = PersonalNames<Definition>[Type &
  keyof PersonalNames<Definition>]

const Booked = z.object({
  seat: z.int(),
  name: z.string(),
  email: z.email(),
  diet: z.enum(['vegan', 'unknown']),
  phone: z.string().optional(),
})
const base = { type: 'show', emptyState: 0 as number, commands: { Book: Booked } } as const
const events = { Booked, Noted: z.string(), Closed: z.object({ at: z.string() }) }
const rules = { seat: 'keep', name: () => '', email: () => '', diet: 'keep', phone: 'keep' } as const

const show = defineAggregate({
  ...base,
  events,
  personal: {
    Booked: {
      seat: 'keep',
      name: () => 'Former guest',
      email: token => `${token.toLowerCase()}@erased.invalid`,
      diet: () => 'unknown',
      phone: () => undefined,
    },
    Noted: () => '',
  },
  handle: (_state, { data }) => ({ type: 'Booked', data }),
  apply: state => state + 1,
  subject: (_event, id) => id,
})
show satisfies AnyAggregate
same<PersonalFieldOf<typeof show, 'Booked'>, 'name' | 'email' | 'diet' | 'phone'>()
same<PersonalFieldOf<typeof show, 'Noted'>, '*'>()
same<PersonalFieldOf<typeof show, 'Closed'>, never>()
same<keyof Extract<KeptEventOf<typeof show>, { type: 'Booked' }>['data'], 'seat'>()

const withSchemas = {
  ...base,
  events,
  handle: () => [],
  apply: (state: number) => state,
  subject: () => 'guest',
}
defineAggregate({ ...withSchemas, personal: { Booked: rules } })
// @ts-expect-error: `subject` needs `personal`.
defineAggregate(withSchemas)
defineAggregate({ ...show, snapshotEvery: 5 })
defineAggregate({
  ...withSchemas,
  // @ts-expect-error: an optional field must be classified too.
  personal: { Booked: { seat: 'keep', name: 'keep', email: 'keep', diet: 'keep' } },
})
// @ts-expect-error: the stand-in has another type.
defineAggregate({ ...withSchemas, personal: { Booked: { ...rules, seat: () => 'none' } } })
// @ts-expect-error: a stand-in is a function.
defineAggregate({ ...withSchemas, personal: { Booked: { ...rules, name: 'Former guest' } } })
// @ts-expect-error: `keep` for all fields would also keep a new one.
defineAggregate({ ...withSchemas, personal: { Booked: 'keep' } })

// A type that is split is classified under its former name, for imports.
defineAggregate({
  ...withSchemas,
  upcast: { Old: { into: [] } },
  personal: { Booked: rules, Old: { a: 'keep' } },
})

const inferred = defineAggregate({
  ...base,
  handle: (_state, { data }) => ({ type: 'Booked', data: { seat: data.seat, name: data.name } }),
  apply: state => state + 1,
  subject: (_event, id) => id,
  personal: { Booked: { seat: 'keep', name: token => token.slice(0, 8) } },
})
same<PersonalFieldOf<typeof inferred, 'Booked'>, 'name'>()

defineAggregate({
  ...base,
  handle: (_state, { data }) => ({ type: 'Booked', data: { seat: data.seat, name: data.name } }),
  apply: state => state + 1,
  subject: (_event, id) => id,
  // @ts-expect-error: `name` is not classified.
  personal: { Booked: { seat: 'keep' } },
})

type Paid = DomainEvent<'Paid', { cents: number; card: string } | { cents: number; iban: string }>
const declared = { type: 'bill', emptyState: 0, handle: () => [], apply: () => 0, subject: () => 'payer' }
defineAggregate<number, Command, Paid>({
  ...declared,
  personal: { Paid: { cents: 'keep', card: () => '', iban: token => token } },
})
// @ts-expect-error: the fields of every member of a union count.
defineAggregate<number, Command, Paid>({ ...declared, personal: { Paid: { cents: 'keep', card: () => '' } } })

// Rules nest, and the whole top-level field counts as personal.
const Placed = z.object({
  lines: z.array(z.object({ guest: z.string(), price: z.int() })).optional(),
  to: z.object({ city: z.string() }).nullable(),
  extra: z.json(),
})
const orders = { ...withSchemas, events: { Placed } }
const others = { to: { city: 'keep' }, extra: 'keep' } as const
const order = defineAggregate({
  ...orders,
  personal: { Placed: { ...others, lines: { guest: token => token.slice(0, 8), price: 'keep' } } },
})
same<PersonalFieldOf<typeof order, 'Placed'>, 'lines'>()
// @ts-expect-error: `price` is not classified.
defineAggregate({ ...orders, personal: { Placed: { ...others, lines: { guest: () => '' } } } })
// @ts-expect-error: the stand-in has another type.
defineAggregate({ ...orders, personal: { Placed: { ...others, lines: { guest: () => 0, price: 'keep' } } } })

// An inferred event needs no rules for the fields of the other events, and `apply` can tell that it is erased.
defineAggregate({
  ...base,
  handle(_state, { data }) {
    if (data.seat > 0) return { type: 'Booked', data: { name: data.name, to: { email: data.email } } }
    return { type: 'Escalated', data: { level: 1, to: { desk: 2 } } }
  },
  apply: (state, event) => (event.type === 'Booked' && !event.isErased ? event.data.name.length : state),
  subject: (event, id, state) => (event.type === 'Booked' ? `${id}-${state.toFixed()}` : undefined),
  personal: { Booked: { name: () => '', to: { email: () => '' } } },
})
defineAggregate<number, Command, Paid>({ ...declared, apply: (_state, event) => (event.isErased ? 0 : 1) })
