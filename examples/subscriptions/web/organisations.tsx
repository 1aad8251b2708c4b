// The organisations of the signed-in user. The list is live, so a removal shows at once.
import { useAnswer, useCommand } from 'glyn-node/react'
import { type SyntheticEvent, useEffect, useState } from 'react'
import { Billing } from './billing.tsx' // billing demo
import { Card, CommandProblem, Problem } from './card.tsx'
import { glyn, organisation, portal } from './glyn.ts'
import { Invitations, Join, useLinkedInvitation } from './invitations.tsx'
import { Members, roleNames } from './members.tsx'
import { Profile, useOwnName } from './profile.tsx'
import type { User } from './sign-in/session.ts'
import { Tickets } from './tickets.tsx'

/** Each tab keeps its choice across reloads. A new tab starts with the user's last choice, or else with `first`. */
function useChosenOrganisation(user: User, first: string | undefined) {
  const key = `organisation of ${user.id}`
  const [stored, choose] = useState(() => sessionStorage.getItem(key) ?? localStorage.getItem(key))
  const chosen = stored ?? first
  useEffect(() => {
    if (chosen === undefined) return
    choose(chosen)
    for (const storage of [sessionStorage, localStorage]) storage.setItem(key, chosen)
  }, [key, chosen])
  return [chosen, choose] as const
}

export function Organisations({ user }: { user: User }) {
  const list = useAnswer(glyn, portal, 'organisations', { user: user.id })
  const [chosen, choose] = useChosenOrganisation(user, list.answer?.[0]?.org)
  // A user who is removed sees no organisation. Showing another would send the next ticket there.
  const current = list.answer?.find(({ org }) => org === chosen)
  const { name, isUnsaved } = useOwnName(user)
  // The secrets of invitations by their hashes. Only this page knows them, so they must outlast a change of organisation.
  const [secrets] = useState(() => new Map<string, string>())
  const invitation = useLinkedInvitation()
  if (invitation) return <Join key={invitation.secret} {...invitation} userName={name} onJoined={choose} />
  return (
    <main className={current ? '' : 'narrow'}>
      <h1>{current?.org ?? 'Welcome'}</h1>
      <p className="lead">
        Signed in{name && ` as ${name}`}
        {current && `, ${roleNames[current.role].toLowerCase()}`}.
      </p>
      <div className="columns">
        {current && (
          <div className="column" key={current.org}>
            <Billing {...current} /* billing demo */ />
            <Tickets {...current} userId={user.id} />
          </div>
        )}
        <div className="column">
          {current && <Members key={current.org} {...current} />}
          {current?.role === 'admin' && (
            <Invitations key={`of ${current.org}`} org={current.org} secrets={secrets} />
          )}
          <Card title="Your organisations" of={list}>
            <div className="choices">
              {list.answer?.length === 0 && (
                <p className="note">
                  Create an organisation, or ask its administrator for an invitation link.
                </p>
              )}
              {list.answer?.map(({ org }) => (
                <button
                  type="button"
                  key={org}
                  aria-pressed={org === current?.org}
                  onClick={() => choose(org)}
                >
                  {org}
                </button>
              ))}
            </div>
            <NewOrganisation onCreated={choose} />
          </Card>
          <Profile userId={user.id} isUnsaved={isUnsaved} />
        </div>
      </div>
    </main>
  )
}

function NewOrganisation({ onCreated }: { onCreated: (org: string) => void }) {
  const [text, setText] = useState('')
  const [isInvalid, setInvalid] = useState(false)
  const org = text.trim().toLowerCase().replaceAll(/\s+/g, '-')
  const command = useCommand(glyn, organisation, org)

  async function submit(event: SyntheticEvent) {
    event.preventDefault()
    // The aggregate checks this too, but a name such as `.` cannot be sent to it.
    if (!/^[a-z0-9-]{1,40}$/.test(org)) return setInvalid(true)
    const outcome = await command.send({ type: 'Create' })
    if (outcome?.type !== 'accepted') return
    onCreated(org)
    setText('')
  }

  return (
    <>
      <form onSubmit={submit}>
        <input
          aria-label="New organisation"
          placeholder="A name, such as acme"
          required
          maxLength={40}
          readOnly={command.isPending}
          value={text}
          onChange={event => {
            setText(event.target.value)
            setInvalid(false)
          }}
        />
        <button type="submit" className="primary" disabled={command.isPending}>
          Create
        </button>
      </form>
      {isInvalid && <Problem text="Use only the letters a to z, digits, hyphens and spaces." />}
      <CommandProblem of={command} />
    </>
  )
}
