// A group whose members claim e-mail addresses. The club itself claims nothing, and changes its members.
import type { Command } from '../../../src/core/aggregate/command.ts'
import { defineAggregate, reject } from '../../../src/index.ts'

export type Emails = Readonly<Record<string, readonly string[]>>

export const member = defineAggregate({
  type: 'member',
  grouped: true,
  emptyState: { emails: [] as readonly string[] },
  handle: (_state, { data }: Command<'Set', { emails: readonly string[] }>) => ({ type: 'WasSet', data }),
  apply: (_state, { data }) => ({ emails: data.emails }),
  claims: ({ emails }) => emails.map(email => `email:${email}`),
  claimsOnce: true,
})

type ClubCommand = Command<'Assign', Emails> | Command<'Admit', { email: string }>

/** `Assign` sets the addresses of several members. `Admit` gives an address to the member with the next number. */
export const club = defineAggregate({
  type: 'club',
  grouped: true,
  emptyState: { changes: 0 },
  handle({ changes }, command: ClubCommand, { id, group }) {
    const wanted = command.type === 'Assign' ? command.data : { [changes + 1]: [command.data.email] }
    for (const [name, emails] of Object.entries(wanted)) {
      if (name === 'banned') return reject('banned', 'this member is banned')
      group.execute('member', `${id}/${name}`, { type: 'Set', data: { emails } })
    }
    return { type: 'Changed', data: {} }
  },
  apply: ({ changes }) => ({ changes: changes + 1 }),
})

export const assign = (data: Emails) => ({ type: 'Assign', data }) as const
export const admit = (email: string) => ({ type: 'Admit', data: { email } }) as const
export const set = (...emails: string[]) => ({ type: 'Set', data: { emails } }) as const
