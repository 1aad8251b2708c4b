// However `apply` is written, the state, commands and rejection codes keep their types. `types.system.ts` compiles this
// file.
import {
  type CodeOf,
  type Command,
  type CommandOf,
  defineAggregate,
  type EnvelopesOf,
  reject,
  type StateOf,
} from 'glyn-node'
import { z } from 'zod'
import { same, type TypeOf } from './same.ts'

const commands = { Register: z.object({ email: z.string(), plan: z.string().default('free') }) }
type Sent = { readonly type: 'Register'; readonly data: z.input<typeof commands.Register> }
type Status = 'none' | 'active' | 'closed'
type User = { status: Status; email: string }
const emptyState: User = { status: 'none', email: '' }
const base = { type: 'user', emptyState, commands }

// A literal in a new state.
{
  const user = defineAggregate({
    ...base,
    handle: (state, { data }) => (state.email === '' ? { type: 'Registered', data } : reject('exists', '')),
    apply: (_state, { data }) => ({ status: 'active', email: data.email }),
    claims: state => [state.email],
  })
  same<CodeOf<typeof user>, 'exists' | 'claimed'>()
  same<StateOf<typeof user>, User>()
  same<CommandOf<typeof user>, Sent>()
}
// A literal in a grouped aggregate.
{
  const user = defineAggregate({
    ...base,
    grouped: true,
    handle: (state, { data }) => (state.email === '' ? { type: 'Registered', data } : reject('exists', '')),
    apply: (state, _event) => ({ ...state, status: 'active' }),
  })
  same<CodeOf<typeof user>, 'exists' | (string & {})>()
}
// A literal in each case of a `switch`, with `subject` and `ends`.
{
  const user = defineAggregate({
    ...base,
    handle: (state, { data }) =>
      state.email === '' ? { type: 'Registered', data } : { type: 'Left', data: {} },
    apply(state, event) {
      switch (event.type) {
        case 'Registered':
          return { status: 'active', email: event.data.email }
        case 'Left':
          return { ...state, status: 'closed' }
      }
    },
    subject: (_event, id) => id,
    forgotten: state => ({ ...state, status: 'closed' }),
    ends: { events: ['Left'], keepFor: '1d' },
  })
  same<CodeOf<typeof user>, never>()
  same<StateOf<typeof user>, User>()
  same<CommandOf<typeof user>, Sent>()
  same<EnvelopesOf<typeof user>['type'], 'Registered' | 'Left' | 'glyn.Removed' | 'glyn.Forgotten'>()
}
// A literal without schemas.
{
  const user = defineAggregate({
    type: 'user',
    emptyState,
    handle: (state, { data }: Command<'Register', string>) =>
      state.email === '' ? { type: 'Registered', data } : reject('exists', ''),
    apply: (_state, { data }) => ({ status: 'active', email: data }),
    claims: state => [state.email],
  })
  same<CodeOf<typeof user>, 'exists' | 'claimed'>()
  same<StateOf<typeof user>, User>()
}
// A literal in a nested object and in a list.
{
  type Team = { owner: User; members: User[] }
  const team = defineAggregate({
    ...base,
    emptyState: { owner: emptyState, members: [] } as Team,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: ({ owner, members }, { data: { email } }) => ({
      owner: { ...owner, status: 'active' },
      members: [...members, { status: 'none', email }],
    }),
    claims: state => [state.owner.email],
  })
  same<CodeOf<typeof team>, 'claimed'>()
  same<StateOf<typeof team>, Team>()
}
// A state that is a union of objects.
{
  type Account = { status: 'none' } | { status: 'active'; email: string }
  const account = defineAggregate({
    ...base,
    emptyState: { status: 'none' } as Account,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (_state, { data }) => ({ status: 'active', email: data.email }),
    claims: state => (state.status === 'active' ? [state.email] : []),
  })
  same<CodeOf<typeof account>, 'claimed'>()
  same<StateOf<typeof account>, Account>()
}
// A state that is a literal itself.
{
  const user = defineAggregate({
    ...base,
    emptyState: 'none' as Status,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (_state, _event) => 'active',
    claims: (_state, id) => [id],
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>, Status>()
}
// A tuple in the state.
{
  const user = defineAggregate({
    ...base,
    emptyState: { last: ['', 0] as [string, number] },
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: ({ last }, { data }) => ({ last: [data.email, last[1] + 1] }),
    claims: ({ last }) => [last[0]],
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>, { last: [string, number] }>()
}
// A literal with `as const`.
{
  const user = defineAggregate({
    ...base,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (_state, { data }) => ({ status: 'active' as const, email: data.email }),
    claims: state => [state.email],
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>, User>()
}
// A declared result.
{
  const user = defineAggregate({
    ...base,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (_state, { data }): User => ({ status: 'active', email: data.email }),
    claims: state => [state.email],
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>, User>()
}
// A field that is null at first.
{
  const user = defineAggregate({
    ...base,
    emptyState: { email: null as string | null, isActive: false },
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (_state, { data }) => ({ email: data.email, isActive: true }),
    claims: ({ email }) => (email === null ? [] : [email]),
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>, { email: string | null; isActive: boolean }>()
}
// A state that is null at first.
{
  const user = defineAggregate({
    ...base,
    emptyState: null as User | null,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (_state, { data }) => ({ status: 'active', email: data.email }),
    claims: state => (state === null ? [] : [state.email]),
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>, User | null>()
}
// An empty list that gets its type from `apply`.
{
  const user = defineAggregate({
    ...base,
    emptyState: { emails: [] },
    handle: (state, { data }) =>
      state.emails.length > 2 ? reject('full', '') : { type: 'Registered', data },
    apply: (state, { data }) => ({ emails: [...state.emails, data.email] }),
    claims: state => state.emails,
  })
  same<CodeOf<typeof user>, 'full' | 'claimed'>()
  same<StateOf<typeof user>, { emails: string[] }>()
  same<CommandOf<typeof user>, Sent>()
}
// An empty list that gets its type from `apply`, and lists of events in two branches.
{
  const user = defineAggregate({
    ...base,
    emptyState: { emails: [], isActive: false },
    grouped: true,
    handle: (state, { data }) =>
      state.isActive ? [{ type: 'Added', data }] : [{ type: 'Registered', data }],
    apply: (state, { data }) => ({ emails: [...state.emails, data.email], isActive: true }),
  })
  same<TypeOf<typeof user>, 'Added' | 'Registered'>()
  same<CodeOf<typeof user>, string & {}>()
  same<StateOf<typeof user>, { emails: string[]; isActive: boolean }>()
}
// An empty list that gets its type from `apply`, beside a literal.
{
  const user = defineAggregate({
    ...base,
    emptyState: { status: 'none' as Status, emails: [] },
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (state, { data }) => ({ status: 'active', emails: [...state.emails, data.email] }),
    claims: state => state.emails,
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>['emails'], string[]>()
}
// A constant empty state, which `apply` extends.
{
  const user = defineAggregate({
    ...base,
    emptyState: { status: 'none', count: 0 } as const,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (state, _event) => ({ status: 'active', count: state.count + 1 }),
    claims: (_state, id) => [id],
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>['status'], 'none' | 'active'>()
  same<StateOf<typeof user>['count'], number>()
}
// A literal that the empty state does not list is added to the state.
{
  const user = defineAggregate({
    ...base,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (state, _event) => ({ ...state, status: 'invited' }),
    claims: state => [state.email],
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>['status'], Status | 'invited'>()
}
// A record with computed keys.
{
  const user = defineAggregate({
    ...base,
    emptyState: {} as Record<string, Status>,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (state, { data }) => ({ ...state, [data.email]: 'active' }),
    claims: state => Object.keys(state),
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>, Record<string, Status>>()
}
// The event's data spread into the state.
{
  const user = defineAggregate({
    ...base,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (state, { data }) => ({ ...state, ...data, status: 'active' }),
    claims: state => [state.email],
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>, User>()
}
// A declared event and a literal.
{
  type Event = { type: 'Registered'; data: { email: string } } | { type: 'Left'; data: object }
  const user = defineAggregate({
    ...base,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (state, event: Event) => ({ ...state, status: event.type === 'Left' ? 'closed' : 'active' }),
    claims: state => [state.email],
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<TypeOf<typeof user>, 'Registered' | 'Left'>()
  same<StateOf<typeof user>, User>()
}
// A declared state and event, and a literal.
{
  const user = defineAggregate({
    ...base,
    handle: (_state, { data }) => ({ type: 'Registered', data: data.email }),
    apply: (state: User, _event: { type: 'Registered'; data: string }) => ({ ...state, status: 'active' }),
    claims: state => [state.email],
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<CommandOf<typeof user>, Sent>()
}
// A field that only one branch sets.
{
  const user = defineAggregate({
    ...base,
    emptyState: { email: null },
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: (state, { data }) => (data.plan === 'free' ? state : { email: data.email }),
    claims: (_state, id) => [id],
  })
  same<CodeOf<typeof user>, 'claimed'>()
  same<StateOf<typeof user>['email'], string | null>()
}
// A recursive state with `any` and `unknown`, and a literal that a callback widens.
{
  type Tree = { status: Status; children: Tree[]; note: unknown; raw: ReturnType<typeof JSON.parse> }
  const tree = defineAggregate({
    ...base,
    emptyState: {} as Tree,
    handle: (_state, { data }) => ({ type: 'Registered', data }),
    apply: state => ({ ...state, children: state.children.map(child => ({ ...child, status: 'active' })) }),
    claims: (_state, id) => [id],
  })
  same<CodeOf<typeof tree>, 'claimed'>()
  same<StateOf<typeof tree>['status'], Status>()
}
// The first value of `reduce` is not taken literally.
defineAggregate({
  ...base,
  emptyState: { longest: { part: '', count: 0 } },
  handle: (_state, { data }) => ({ type: 'Registered', data }),
  apply: (_state, { data }) => ({
    longest: data.email
      .split('.')
      .reduce(({ count }, part) => ({ part, count: count + 1 }), { part: '', count: 0 }),
  }),
})
// An `apply` that drops a field is refused.
defineAggregate({
  ...base,
  // @ts-expect-error: `apply` drops the count
  emptyState: { email: '', count: 0 },
  handle: (_state, { data }) => ({ type: 'Registered', data }),
  apply: (_state, { data }) => ({ email: data.email }),
})
// An `apply` or `forgotten` that changes the kind of a value is refused.
defineAggregate({
  ...base,
  handle: (_state, { data }) => ({ type: 'Registered', data }),
  // @ts-expect-error: the email is a string
  apply: state => ({ ...state, email: 1 }),
})
defineAggregate({
  ...base,
  handle: (_state, { data }) => ({ type: 'Registered', data }),
  apply: state => state,
  // @ts-expect-error: the email is a string
  forgotten: state => ({ ...state, email: 1 }),
})
