// The page. It imports only the type of the query, so the bundle contains no server code.
import { createClient, queryNamed } from 'glyn-node/client'
import { useAnswer } from 'glyn-node/react'
import { useState } from 'react'
import { createRoot } from 'react-dom/client'
import type seatsQuery from '../config/queries/seats.ts'

const glyn = createClient({ url: location.origin })
const seats = queryNamed<typeof seatsQuery>('seats')

function Seats() {
  // The component renders again whenever any visitor changes the answer.
  const { answer, error, isStale } = useAnswer(glyn, seats, 'list', { show: 'premiere' })
  const [message, setMessage] = useState('Choose a seat.')

  async function reserve(seat: number) {
    try {
      const response = await fetch('/api/reservations', { method: 'POST', body: JSON.stringify({ seat }) })
      setMessage(response.ok || response.status === 409 ? await response.text() : 'Something went wrong.')
    } catch {
      setMessage('The server did not answer.')
    }
  }

  if (answer === undefined) return <p>{error?.message ?? 'Loading…'}</p>
  return (
    <>
      <div className="seats">
        {answer.map(({ seat, isTaken }) => (
          <button type="button" key={seat} disabled={isTaken} onClick={() => reserve(seat)}>
            {seat}
          </button>
        ))}
      </div>
      <p role="status">{isStale ? 'Reconnecting…' : message}</p>
    </>
  )
}

createRoot(document.getElementById('root') as HTMLElement).render(<Seats />)
