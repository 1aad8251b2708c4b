// An organisation and its members. config/users.ts reads this state to decide what a user may do.
// The events hold only opaque user ids and have no `subject`: erasing a removal would readmit its member.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const role = z.enum(['admin', 'member'])
export type Role = z.infer<typeof role>

// SQLite stores all lone surrogates as the same character, so two such ids would collide in a read model.
const userId = z.string().regex(/^[^\p{Cc}\p{Cs}]{1,255}$/u, 'expected a user id')
const membersMax = 100

export default defineAggregate({
  type: 'organisation',
  emptyState: { members: {} as Readonly<Record<string, Role>> },
  commands: {
    Create: z.strictObject({}),
    Invite: z.strictObject({ user: userId, role }),
    Remove: z.strictObject({ user: userId }),
  },
  eventSchemas: { MemberAdded: z.object({ user: userId, role }), MemberRemoved: z.object({ user: userId }) },
  handle({ members }, command, { id, sequence, user }) {
    if (command.type === 'Create') {
      if (user === undefined) return reject('no_user', 'An operator creates an organisation with Invite.')
      if (!/^[a-z0-9-]{1,40}$/.test(id))
        return reject('invalid_id', 'Use up to 40 lower-case letters, digits and hyphens.')
      if (sequence > 0) return reject('id_taken', 'This name is taken.')
      return { type: 'MemberAdded', data: { user: user.subject, role: 'admin' } }
    }
    // The rules admit a removed administrator for up to two seconds, which would be enough to invite oneself again.
    if (user !== undefined && members[user.subject] !== 'admin')
      return reject('not_an_admin', 'Only an administrator can change the members.')
    const isMember = Object.hasOwn(members, command.data.user)
    if (command.type === 'Invite') {
      if (isMember) return reject('already_member', 'This user is already a member.')
      if (Object.keys(members).length >= membersMax)
        return reject('too_many_members', `An organisation can have ${membersMax} members.`)
      return { type: 'MemberAdded', data: command.data }
    }
    if (!isMember) return reject('not_a_member', 'This user is not a member.')
    if (!Object.entries(members).some(([other, role]) => role === 'admin' && other !== command.data.user))
      return reject('last_admin', 'An organisation needs an administrator.')
    return { type: 'MemberRemoved', data: command.data }
  },
  apply({ members }, event) {
    const { [event.data.user]: _, ...others } = members
    return {
      members: event.type === 'MemberAdded' ? { ...others, [event.data.user]: event.data.role } : others,
    }
  },
})
