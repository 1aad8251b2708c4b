// An organisation, its members and its open invitations. config/users.ts reads this state to decide what a user may do.
// The events hold only opaque user ids and have no `subject`: erasing a removal would readmit its member.
import { createHash } from 'node:crypto'
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const role = z.enum(['admin', 'member'])
export type Role = z.infer<typeof role>

// SQLite stores all lone surrogates as the same character, so two such ids would collide in a read model.
const userId = z.string().regex(/^[^\p{Cc}\p{Cs}]{1,255}$/u, 'expected a user id')
const hash = z.string().regex(/^[0-9a-f]{64}$/, 'expected a SHA-256 hash')
const invitation = z.object({ hash, role, by: userId, expiresAt: z.iso.datetime() })
type Invitation = z.infer<typeof invitation>

const membersMax = 100
const invitationsMax = 20
const invitationValidMs = 7 * 24 * 60 * 60 * 1000

const closed = ({ hash }: Invitation) => ({ type: 'InvitationClosed' as const, data: { hash } })

export default defineAggregate({
  type: 'organisation',
  emptyState: { members: {} as Readonly<Record<string, Role>>, invitations: [] as readonly Invitation[] },
  commands: {
    Create: z.strictObject({}),
    // The page makes a secret for the link, and sends only its hash. Commands are not stored.
    Invite: z.strictObject({ hash, role }),
    Accept: z.strictObject({ secret: z.string().max(100) }),
    Revoke: z.strictObject({ hash }),
    Remove: z.strictObject({ user: userId }),
    // Only operators may add a user without an invitation.
    Add: z.strictObject({ user: userId, role }),
  },
  events: {
    MemberAdded: z.object({ user: userId, role }),
    MemberRemoved: z.object({ user: userId }),
    InvitationCreated: invitation,
    InvitationClosed: z.object({ hash }),
  },
  handle({ members, invitations }, command, { id, sequence, time, user }) {
    const refuseToAdd = (candidate: string) => {
      if (Object.hasOwn(members, candidate)) return reject('already_member', 'This user is already a member.')
      if (Object.keys(members).length < membersMax) return undefined
      return reject('too_many_members', `An organisation can have ${membersMax} members.`)
    }
    if (command.type === 'Add')
      return refuseToAdd(command.data.user) ?? { type: 'MemberAdded', data: command.data }
    if (user === undefined && (command.type === 'Create' || command.type === 'Accept'))
      return reject('no_user', 'This command needs a user. An operator sends Add.')
    const sender = user?.subject ?? 'support'

    if (command.type === 'Create') {
      if (!/^[a-z0-9-]{1,40}$/.test(id))
        return reject('invalid_id', 'Use up to 40 lower-case letters, digits and hyphens.')
      if (sequence > 0) return reject('id_taken', 'This name is taken.')
      return { type: 'MemberAdded', data: { user: sender, role: 'admin' } }
    }
    if (command.type === 'Accept') {
      // The aggregate computes the hash, so a reader of the events cannot accept an invitation.
      const presented = createHash('sha256').update(command.data.secret).digest('hex')
      const found = invitations.find(({ hash, expiresAt }) => hash === presented && time < expiresAt)
      if (found === undefined)
        return reject(
          'no_invitation',
          'This invitation has expired, or was used or revoked. Ask for a new one.',
        )
      return (
        refuseToAdd(sender) ?? [
          closed(found),
          { type: 'MemberAdded', data: { user: sender, role: found.role } },
        ]
      )
    }

    // The rules admit a removed administrator for up to two seconds, which would be enough to invite oneself again.
    if (user !== undefined && members[sender] !== 'admin')
      return reject('not_an_admin', 'Only an administrator can change the members.')
    if (command.type === 'Remove') {
      const leaving = command.data.user
      if (!Object.hasOwn(members, leaving)) return reject('not_a_member', 'This user is not a member.')
      if (!Object.entries(members).some(([other, role]) => role === 'admin' && other !== leaving))
        return reject('last_admin', 'An organisation needs an administrator.')
      // Otherwise a removed administrator could return through a link of their own.
      const theirs = invitations.filter(({ by }) => by === leaving)
      return [...theirs.map(closed), { type: 'MemberRemoved', data: command.data }]
    }
    const existing = invitations.find(({ hash }) => hash === command.data.hash)
    if (command.type === 'Revoke')
      return existing ? closed(existing) : reject('no_invitation', 'This invitation is no longer open.')
    if (existing) return reject('already_invited', 'This invitation already exists.')
    const expired = invitations.filter(({ expiresAt }) => expiresAt <= time)
    if (invitations.length - expired.length >= invitationsMax)
      return reject('too_many_invitations', `An organisation can have ${invitationsMax} open invitations.`)
    const expiresAt = new Date(Date.parse(time) + invitationValidMs).toISOString()
    return [
      ...expired.map(closed),
      { type: 'InvitationCreated', data: { ...command.data, by: sender, expiresAt } },
    ]
  },
  apply({ members, invitations }, event) {
    switch (event.type) {
      case 'MemberAdded':
        return { invitations, members: { ...members, [event.data.user]: event.data.role } }
      case 'MemberRemoved': {
        const { [event.data.user]: _, ...others } = members
        return { invitations, members: others }
      }
      case 'InvitationCreated':
        return { members, invitations: [...invitations, event.data] }
      case 'InvitationClosed':
        return { members, invitations: invitations.filter(({ hash }) => hash !== event.data.hash) }
    }
  },
})
