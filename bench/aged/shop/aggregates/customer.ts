// A customer has encrypted events and a unique e-mail address.
import { defineAggregate } from 'glyn-node'

interface Customer {
  readonly email: string
  readonly city: string
}

export interface CustomerEvent {
  readonly type: 'Registered' | 'Moved'
  readonly data: { readonly email?: string; readonly city: string }
}

const fields = {
  email: (token: string) => `${token}@erased.invalid`,
  name: () => 'Former customer',
  city: () => '',
  text: () => '',
  reference: 'keep',
  amount: 'keep',
  currency: 'keep',
} as const

export default defineAggregate<Customer, { type: string; data: CustomerEvent['data'] }, CustomerEvent>({
  type: 'customer',
  emptyState: { email: '', city: '' },
  events: ['Registered', 'Moved'],
  handle: (_, { type, data }) => ({ type: type === 'Register' ? 'Registered' : 'Moved', data }),
  apply: (state, { data }) => ({ email: data.email ?? state.email, city: data.city }),
  subject: (_, id) => `customer-${id}`,
  personal: { Registered: fields, Moved: fields },
  claims: ({ email }) => (email === '' ? [] : [`email:${email}`]),
})
