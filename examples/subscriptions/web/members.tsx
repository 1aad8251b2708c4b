// The members of an organisation. An administrator invites and removes them.
import { useAnswer, useCommand } from 'glyn-node/react'
import type { SyntheticEvent } from 'react'
import type { Role } from '../config/aggregates/organisation.ts'
import { Card, CommandProblem } from './card.tsx'
import { glyn, type Membership, organisation, portal } from './glyn.ts'
import { nameOf, users } from './sign-in.ts'

export const roleNames = { member: 'Member', admin: 'Administrator' }

export function Members({ org, role }: Membership) {
  const members = useAnswer(glyn, portal, 'members', { org })
  const command = useCommand(glyn, organisation, org)
  const others = users.filter(({ id }) => !members.answer?.some(({ user }) => user === id))

  function invite(event: SyntheticEvent<HTMLFormElement>) {
    event.preventDefault()
    const form = new FormData(event.currentTarget)
    void command.send({
      type: 'Invite',
      data: { user: form.get('user') as string, role: form.get('role') as Role },
    })
  }

  return (
    <Card title="Members" of={members}>
      {role === 'admin' && others.length > 0 && (
        <form onSubmit={invite}>
          <select name="user" aria-label="Person" required>
            {/* Without this entry, a second click would invite the next person in the list. */}
            <option value="">Who?</option>
            {others.map(({ id, name }) => (
              <option key={id} value={id}>
                {name}
              </option>
            ))}
          </select>
          <select name="role" aria-label="Role">
            {Object.entries(roleNames).map(([id, name]) => (
              <option key={id} value={id}>
                {name}
              </option>
            ))}
          </select>
          <button type="submit" className="primary" disabled={command.isPending}>
            Invite
          </button>
        </form>
      )}
      <CommandProblem of={command} />
      {command.isOutcomeUnknown && (
        <button type="button" disabled={command.isPending} onClick={command.retry}>
          Try again
        </button>
      )}
      <ul>
        {members.answer?.map(member => (
          <li key={member.user}>
            <div>
              <strong>{nameOf(member.user)}</strong>
              <small>{roleNames[member.role]}</small>
            </div>
            {role === 'admin' && (
              <button
                type="button"
                aria-label={`Remove ${nameOf(member.user)}`}
                disabled={command.isPending}
                onClick={() => command.send({ type: 'Remove', data: { user: member.user } })}
              >
                Remove
              </button>
            )}
          </li>
        ))}
      </ul>
    </Card>
  )
}
