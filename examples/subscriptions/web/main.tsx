// The frame of the page, and the choice of the user.
import { StrictMode, useState } from 'react'
import { createRoot } from 'react-dom/client'
import { Invoices, Plans } from './billing.tsx'
import { glyn } from './glyn.ts'
import { signedInUser, signIn, users } from './sign-in.ts'
import { Tickets } from './tickets.tsx'

const roles = { admin: 'administrator', member: 'member' }

function App() {
  const [user, setUser] = useState(signedInUser)

  function changeUser(id: string) {
    signIn(id)
    // The hooks now discard everything that they have loaded for the previous user.
    glyn.resetUser()
    setUser(signedInUser())
  }

  return (
    <>
      <header>
        <strong className="brand">Billing portal</strong>
        {user && (
          <nav aria-label="Account">
            <select aria-label="User" value={user.id} onChange={event => changeUser(event.target.value)}>
              {users.map(({ id, name, company }) => (
                <option key={id} value={id}>
                  {name} · {company}
                </option>
              ))}
            </select>
            <button type="button" onClick={() => changeUser('')}>
              Sign out
            </button>
          </nav>
        )}
      </header>
      {user ? (
        <main>
          <h1>{user.company}</h1>
          <p className="lead">
            Signed in as {user.name}, {roles[user.role]}.
          </p>
          <div className="columns">
            <div className="column">
              <Plans user={user} />
              {user.role === 'admin' && <Invoices user={user} />}
            </div>
            <Tickets user={user} />
          </div>
        </main>
      ) : (
        <main className="narrow">
          <h1>Sign in</h1>
          <p className="lead">Open two tabs as different users to see live changes.</p>
          <div className="users">
            {users.map(({ id, name, org, company, role }) => (
              <button type="button" key={id} onClick={() => changeUser(id)}>
                <span className={`avatar ${org}`} aria-hidden>
                  {name[0]}
                </span>
                <strong>{name}</strong>
                <small>
                  {company}, {roles[role]}
                </small>
              </button>
            ))}
          </div>
        </main>
      )}
    </>
  )
}

createRoot(document.getElementById('root') as HTMLElement).render(
  <StrictMode>
    <App />
  </StrictMode>,
)
