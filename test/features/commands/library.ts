// A named group for tests: a book is lent to a member, who may have two.
import { defineAggregate, reject } from '../../../src/index.ts'

export const member = defineAggregate({
  type: 'member',
  grouped: 'library',
  emptyState: { isKnown: false, books: 0 },
  handle({ isKnown, books }, { type, data }) {
    if (type === 'Join') return { type: 'Joined', data }
    if (!isKnown) return reject('unknown_member', 'there is no such member')
    if (type === 'Leave') return { type: 'Left', data }
    return books < 2 ? { type: 'Borrowed', data } : reject('too_many', 'the member has two books')
  },
  apply: (state, { type }) => ({ isKnown: true, books: state.books + Number(type === 'Borrowed') }),
})

export const book = defineAggregate({
  type: 'book',
  grouped: 'library',
  emptyState: { lentTo: '' },
  handle({ lentTo }, { data }, { id, group }) {
    if (lentTo !== '') return reject('already_lent', 'it is out')
    group.execute(data.type ?? 'member', data.to, { type: 'Borrow', data: { book: id } })
    return { type: 'Lent', data: { to: data.to } }
  },
  apply: (_state, { data }) => ({ lentTo: data.to }),
})

export const library = { partitions: 8, aggregates: [book, member] }

export const join = (node, id, options) => node.execute('member', id, { type: 'Join', data: {} }, options)
export const lend = (node, id, to, options) =>
  node.execute('book', id, { type: 'Lend', data: { to } }, options)
export const booksOf = async (node, id) => (await node.loadAggregate('member', id)).state.books
