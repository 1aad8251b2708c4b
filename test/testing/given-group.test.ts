// A command that changes several aggregates of a group, as `given` tests it and as `handle` meets it: what it may do, and what not.
import { AssertionError } from 'node:assert'
import t from 'tap'
import { type Command, defineAggregate, reject } from '../../src/index.ts'
import { given } from '../../src/testing/given.ts'

const seat = defineAggregate({
  type: 'seat',
  grouped: true,
  emptyState: { by: '' },
  handle(state, command: Command<'Take', { by: string }>, { group }) {
    const { open } = group.state(course, 'course-7')
    if (!open) return reject('closed', 'the course is closed')
    return state.by === '' ? { type: 'Taken', data: command.data } : reject('taken', `by ${state.by}`)
  },
  apply: (_state, event) => ({ by: event.data.by }),
})

interface CourseState {
  readonly open: boolean
  readonly count: number
}
type CourseEvent =
  | { readonly type: 'Opened'; readonly data: Record<string, never> }
  | { readonly type: 'Enrolled'; readonly data: { readonly by: string } }
type Enrol = Command<
  'Enrol',
  { readonly by: string; readonly seats: readonly string[]; readonly how?: string }
>

const course = defineAggregate<CourseState, Enrol, CourseEvent, 'full'>({
  type: 'course',
  grouped: true,
  emptyState: { open: false, count: 0 },
  handle({ count }, { data: { by, seats, how } }, { group }) {
    if (count === 3) return reject('full', 'three are enrolled')
    for (const id of seats) {
      try {
        group.execute(seat, id, { type: 'Take', data: { by } })
      } catch (error) {
        if (how !== 'catch') throw error
      }
    }
    if (how === 'silent') return []
    return seats.every(id => group.state(seat, id).by === by)
      ? { type: 'Enrolled', data: { by } }
      : reject('full', 'never')
  },
  apply: (state, event) =>
    event.type === 'Opened' ? { ...state, open: true } : { ...state, count: state.count + 1 },
})

const opened = { type: 'Opened', data: {} } as const
const enrol = (by: string, seats: readonly string[], how = ''): Enrol => ({
  type: 'Enrol',
  data: { by, seats, how },
})
const at = { id: 'course-7' }
const one = 'course-7/seat-1'
const two = 'course-7/seat-2'

t.test('one command changes several aggregates', async t => {
  given(course, [opened])
    .when(enrol('ann', [one, two]), at)
    .thenIn(seat, one, { type: 'Taken', data: { by: 'ann' } })
    .thenIn(seat, 'course-7/seat-3', [])
    .then({ type: 'Enrolled', data: { by: 'ann' } })
    .when(enrol('bob', [two]), at)
    .thenRejected('taken' as 'full')
  t.throws(
    () =>
      given(course, [opened])
        .when(enrol('ann', [one]), at)
        .thenIn(seat, one, []),
    AssertionError,
  )
})

t.test('what one of them rejects, the command is rejected with, also where that is caught', async t => {
  const before = given(course, [opened]).and(seat, two, [{ type: 'Taken', data: { by: 'cyd' } }])
  for (const how of ['', 'catch'])
    before
      .when(enrol('ann', [one, two], how), at)
      .thenIn(seat, one, [])
      .then(reject('taken' as 'full', 'by cyd'))
  given(course)
    .when(enrol('ann', [one]), at)
    .thenRejected('closed' as 'full')
  t.pass('nothing is changed')
})

t.test('what cannot be done in a group is an error that says so', async t => {
  const fails = (definition: typeof course, command: Enrol, message: RegExp): void =>
    void t.throws(() => given(definition, [opened]).when(command, at).thenState({ open: true, count: 0 }), {
      message,
    })
  fails(
    course,
    enrol('ann', ['course-8/seat-1']),
    /seat\/course-8\/seat-1 is not in the group of course\/course-7/,
  )
  fails(
    course,
    enrol('ann', [one], 'silent'),
    /handle\(Enrol\) changes seat\/course-7\/seat-1 but returns no event of its own/,
  )
  const many = Array.from({ length: 1001 }, (_, n) => `course-7/seat-${n}`)
  fails(
    course,
    enrol('ann', many.slice(0, 7), 'silent'),
    /seat-3, seat\/course-7\/seat-4 and 2 more but returns/,
  )
  fails(
    course,
    enrol('ann', many),
    /uses too many other aggregates, the last of which is seat\/course-7\/seat-1000; allowed: 1000/,
  )
  const { grouped: _, ...alone } = course
  fails(
    alone as typeof course,
    enrol('ann', [one]),
    /`group` requires an aggregate that is declared with `grouped`/,
  )
  const self = defineAggregate({
    type: 'self',
    grouped: true,
    emptyState: null,
    handle(_state, command: Command<'Ask', { type: string; id: string }>, { group }) {
      group.execute(command.data.type, command.data.id, { type: 'Ask', data: { type: 'self', id: 'a/2' } })
      return { type: 'Asked', data: {} }
    },
    apply: () => null,
  })
  const ask = (type: string, id: string) =>
    given(self).when({ type: 'Ask', data: { type, id } }, { id: 'a' }).then([])
  t.throws(() => ask('self', 'a'), {
    message: /self\/a is still handling its own command in self\/a Ask > self\/a Ask;/,
  })
  t.throws(() => ask('self', 'a/1'), {
    message: /in self\/a Ask > self\/a\/1 Ask > self\/a\/2 Ask > self\/a\/2 Ask;/,
  })
  t.throws(() => ask('seat', 'a/1'), {
    message: /seat\/a\/1 is unknown in this test; add it with given\(…\)\.and\(seat, 'a\/1'\)/,
  })
  t.throws(() => defineAggregate({ ...seat, grouped: 'true' }), {
    message: /^aggregate: grouped is "true"; allowed: true or false without quotes, or the name of a group/,
  })
})

t.test('a write to a frozen state is named, also after handle has read another member', async t => {
  const room = defineAggregate({
    type: 'room',
    grouped: true,
    frozenState: true,
    emptyState: { holder: '' },
    handle(state, _command, { group }) {
      state.holder = group.state(seat, one).by
      return []
    },
    apply: state => state,
  })
  t.throws(() => given(room, []).when({ type: 'Book', data: {} }, at).thenState({ holder: '' }), {
    message: /the code changes "holder" in the state/,
  })
})
