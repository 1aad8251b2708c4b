// The frame of the page, and the choice of the user.
import { StrictMode, useState } from 'react'
import { createRoot } from 'react-dom/client'
import { glyn } from './glyn.ts'
import { Organisations } from './organisations.tsx'
import { signedInUser, signIn, users } from './sign-in.ts'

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
              {users.map(({ id, name }) => (
                <option key={id} value={id}>
                  {name}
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
        <Organisations key={user.id} user={user} />
      ) : (
        <main className="narrow">
          <h1>Sign in</h1>
          <p className="lead">Open two tabs as different users to see live changes.</p>
          <div className="users">
            {users.map(({ id, name }) => (
              <button type="button" key={id} onClick={() => changeUser(id)}>
                <span className="avatar" aria-hidden>
                  {name[0]}
                </span>
                <strong>{name}</strong>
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
