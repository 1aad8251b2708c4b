// The frame of the page, and the sign-in.
import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { Problem } from './card.tsx'
import { glyn, session } from './glyn.ts'
import { useLinkedInvitation } from './invitations.tsx'
import { Organisations } from './organisations.tsx'
import type { User } from './sign-in/session.ts'

const root = createRoot(document.getElementById('root') as HTMLElement)
let user: User | undefined

function render(problem?: string) {
  root.render(
    <StrictMode>
      <header>
        <strong className="brand">Portal</strong>
        {user && <Account user={user} />}
        <Problem text={problem} />
      </header>
      {user ? <Organisations key={user.id} user={user} /> : <SignIn />}
    </StrictMode>,
  )
}

// The page can change between the two clicks of a double click, so the second could close the next ticket.
function ignoreSecondClick(event: MouseEvent) {
  if (event.detail < 2 || !(event.target as Element).closest('button')) return
  event.preventDefault()
  event.stopPropagation()
}
addEventListener('click', ignoreSecondClick, { capture: true })

/** The details are for developers, so they go to the console. */
function showError(cause: unknown) {
  console.warn(cause)
  render(
    Object(cause).error === 'access_denied'
      ? 'The sign-in was cancelled or refused. Please try again.'
      : 'The sign-in service did not work. Please reload the page, and try again.',
  )
}
const signIn = (testUser?: string) => session.signIn(testUser).catch(showError)

session
  .start(next => {
    // The hooks now discard everything that they have loaded for the previous user.
    if (next?.id !== user?.id) glyn.resetUser()
    user = next
    render()
  })
  .catch(showError)

function Account({ user }: { user: User }) {
  return (
    <nav aria-label="Account">
      {session.testUsers.length > 0 && (
        <select aria-label="User" value={user.id} onChange={event => signIn(event.target.value)}>
          {session.testUsers.map(({ id, name }) => (
            <option key={id} value={id}>
              {name}
            </option>
          ))}
        </select>
      )}
      <button type="button" onClick={() => session.signOut().catch(showError)}>
        Sign out
      </button>
    </nav>
  )
}

function SignIn() {
  const invitation = useLinkedInvitation()
  return (
    <main className="narrow">
      <h1>Sign in</h1>
      <p className="lead">
        {invitation ? `You are invited to ${invitation.org}.` : 'Work on tickets with your organisation.'}
      </p>
      {session.testUsers.length === 0 && (
        <button type="button" className="primary" onClick={() => signIn()}>
          Sign in
        </button>
      )}
      <div className="users">
        {session.testUsers.map(({ id, name }) => (
          <button type="button" key={id} onClick={() => signIn(id)}>
            <span className="avatar" aria-hidden>
              {name[0]}
            </span>
            <strong>{name}</strong>
          </button>
        ))}
      </div>
    </main>
  )
}
