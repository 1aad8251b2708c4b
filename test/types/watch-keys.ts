// The types of `watchKeys`. `types.system.ts` compiles it.

import { type AnswerOf, defineAnswer, defineQuery, type EnvelopesOf } from 'glyn-node'
import { z } from 'zod'
import bankAccount from '../../config/aggregates/bank-account.ts'

const filter = { aggregates: [bankAccount] } as const

// The field may come first, without a loss of the types of the events and the answers.
const keyed = defineQuery({
  name: 'keyed',
  filter: { aggregates: [bankAccount] },
  handlesRemoved: true,
  watchKeys: {
    questions: { typed: 'owner', checked: 'account', untyped: 'anything' },
    ofEvent(event, { db }) {
      // @ts-expect-error System events rerun all watches without a call.
      if (event.type === 'glyn.Removed') return
      if (event.type === 'CustomerDepositedCash') return event.data.amount satisfies number
      return db.prepare('select owner from accounts where id = ?').pluck().get(event.aggregate.id)
    },
  },
  handle() {},
  answer: {
    typed: (_db, { owner }: { owner: number }) => [owner],
    checked: defineAnswer({
      parameters: z.object({ account: z.string() }),
      answer: (_db, { account }) => account,
    }),
    untyped: (_db, { anything }) => anything,
    total: () => 1,
  },
})
export const owners: AnswerOf<typeof keyed, 'typed'> = [1]
// @ts-expect-error The answer is a list of numbers.
export const names: AnswerOf<typeof keyed, 'typed'> = ['a']

// The events may be typed by `handle`, and the usual place is below `answer`.
const below = defineQuery({
  name: 'below',
  handle(_id, _events: readonly EnvelopesOf<typeof bankAccount>[]) {},
  answer: { mine: (_db, { owner }: { owner: number }) => owner },
  watchKeys: {
    questions: { mine: 'owner' },
    ofEvent: (event: EnvelopesOf<typeof bankAccount>) =>
      event.type === 'CustomerDepositedCash' ? event.data.amount : undefined,
  },
})
export const owner: AnswerOf<typeof below, 'mine'> = 1
defineQuery({
  name: 'misspelled',
  filter,
  handle() {},
  answer: { mine: (_db, { owner }: { owner: number }) => owner },
  // @ts-expect-error The answer has no such parameter.
  watchKeys: { questions: { mine: 'onwer' }, ofEvent: event => event.aggregate.id },
})

const answer = { mine: (_db: unknown, { owner }: { owner: number }) => owner }
const base = { name: 'wrong', filter, handle() {}, answer }
defineQuery({ ...base, watchKeys: { questions: { mine: 'owner' }, ofEvent: event => event.aggregate.id } })
// @ts-expect-error The answer has no such parameter.
defineQuery({ ...base, watchKeys: { questions: { mine: 'onwer' }, ofEvent: () => 1 } })
// @ts-expect-error The query has no such question.
defineQuery({ ...base, watchKeys: { questions: { yours: 'owner' }, ofEvent: () => 1 } })
