// Invitations by link. The secret is in the URL's fragment, which a browser sends to no server.
import { useAnswer, useCommand } from 'glyn-node/react'
import { type SyntheticEvent, useSyncExternalStore } from 'react'
import type { Role } from '../config/aggregates/organisation.ts'
import { Card, CommandProblem } from './card.tsx'
import { glyn, organisation, portal } from './glyn.ts'
import { roleNames } from './members.tsx'

const days = new Intl.DateTimeFormat('en', { dateStyle: 'medium' })

async function hashOf(secret: string): Promise<string> {
  const bytes = new Uint8Array(await crypto.subtle.digest('SHA-256', new TextEncoder().encode(secret)))
  return Array.from(bytes, byte => byte.toString(16).padStart(2, '0')).join('')
}

export function Invitations({ org, secrets }: { org: string; secrets: Map<string, string> }) {
  const invitations = useAnswer(glyn, portal, 'invitations', { org })
  const command = useCommand(glyn, organisation, org)

  async function invite(event: SyntheticEvent<HTMLFormElement>) {
    event.preventDefault()
    const role = new FormData(event.currentTarget).get('role') as Role
    const secret = crypto.randomUUID()
    const hash = await hashOf(secret)
    secrets.set(hash, secret)
    await command.send({ type: 'Invite', data: { hash, role } })
  }

  return (
    <Card title="Invitations" of={invitations}>
      <form onSubmit={invite}>
        <select name="role" aria-label="Role">
          {Object.entries(roleNames).map(([id, name]) => (
            <option key={id} value={id}>
              {name}
            </option>
          ))}
        </select>
        <button type="submit" className="primary" disabled={command.isPending}>
          Create a link
        </button>
      </form>
      <CommandProblem of={command} />
      <ul>
        {invitations.answer?.map(({ hash, role, expiresAt }) => (
          <li key={hash}>
            <div>
              <strong>{roleNames[role]}</strong>
              <small>
                {Date.parse(expiresAt) > Date.now() ? 'Works once, until ' : 'Expired on '}
                {days.format(new Date(expiresAt))}
              </small>
            </div>
            <button
              type="button"
              disabled={command.isPending}
              onClick={() => command.send({ type: 'Revoke', data: { hash } })}
            >
              Revoke
            </button>
            {secrets.has(hash) && (
              <label className="link">
                <small>Copy this link now. It is not shown after a reload.</small>
                <input
                  readOnly
                  value={`${location.origin}/#join/${org}/${secrets.get(hash)}`}
                  onFocus={event => event.target.select()}
                />
              </label>
            )}
          </li>
        ))}
      </ul>
    </Card>
  )
}

export interface LinkedInvitation {
  readonly org: string
  readonly secret: string
}

function onFragmentChange(listener: () => void) {
  addEventListener('hashchange', listener)
  return () => removeEventListener('hashchange', listener)
}

/** Returns the invitation in the page's address. */
export function useLinkedInvitation(): LinkedInvitation | undefined {
  const fragment = useSyncExternalStore(onFragmentChange, () => location.hash)
  const [, org, secret] = /^#join\/([a-z0-9-]{1,40})\/(.{0,100})/.exec(fragment) ?? []
  return org === undefined || secret === undefined ? undefined : { org, secret }
}

/** Accepting takes a click, so that opening a stranger's link joins nothing. */
export function Join({
  org,
  secret,
  userName,
  onJoined,
}: LinkedInvitation & { userName: string | undefined; onJoined: (org: string) => void }) {
  const command = useCommand(glyn, organisation, org)
  // Replacing the address also takes the secret out of the tab's history.
  const leave = () => location.replace('#')

  async function accept() {
    const outcome = await command.send({ type: 'Accept', data: { secret } })
    if (outcome?.type !== 'accepted') return
    onJoined(org)
    leave()
  }

  return (
    <main className="narrow">
      <h1>Join {org}</h1>
      <p className="lead">Its members will see you as {userName ?? '…'}.</p>
      <div className="choices">
        <button type="button" className="primary" disabled={command.isPending} onClick={accept}>
          Accept the invitation
        </button>
        <button type="button" onClick={leave}>
          Not now
        </button>
        <CommandProblem of={command} />
      </div>
    </main>
  )
}
