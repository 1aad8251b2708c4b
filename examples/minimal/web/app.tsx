// The page. It imports only the type of the query, so the bundle contains no server code.
import { createClient, queryNamed } from 'glyn-node/client'
import { useAnswer } from 'glyn-node/react'
import { useState } from 'react'
import { createRoot } from 'react-dom/client'
import type seatsQuery from '../config/queries/seats.ts'

const glyn = createClient({ url: location.origin })
const seats = queryNamed<typeof seatsQuery>('seats')
// With this id, the route recognises a double click, or a second attempt after a lost response.
const visitor = crypto.getRandomValues(new Uint32Array(4)).join('-')

function Seats() {
  // The component renders again whenever any visitor changes the answer.
  const { answer, error, isStale } = useAnswer(glyn, seats, 'list', { show: 'premiere' })
  const [message, setMessage] = useState('Choose a seat.')
  // These seats stay clickable even if they are taken, because they may be this visitor's.
  const [unconfirmed, setUnconfirmed] = useState<number[]>([])

  async function reserve(seat: number) {
    setMessage(`Reserving seat ${seat}…`)
    try {
      const body = JSON.stringify({ seat, visitor })
      const signal = AbortSignal.timeout(15_000)
      const response = await fetch('/api/reservations', { method: 'POST', body, signal })
      if (!response.ok && response.status !== 409) throw new Error(await response.text())
      setMessage(await response.text())
      setUnconfirmed(all => all.filter(other => other !== seat))
    } catch (cause) {
      console.error(cause)
      setMessage(`Seat ${seat} could not be confirmed. Please choose it again.`)
      setUnconfirmed(all => [...all, seat])
    }
  }

  if (answer === undefined) return <p>{error?.message ?? 'Loading…'}</p>
  return (
    <>
      <div className="seats">
        {answer.map(({ seat, isTaken }) => (
          <button
            type="button"
            key={seat}
            disabled={isTaken && !unconfirmed.includes(seat)}
            onClick={() => reserve(seat)}
          >
            {seat}
          </button>
        ))}
      </div>
      <p role="status">{message}</p>
      <p role="status">{isStale && 'Reconnecting…'}</p>
    </>
  )
}

createRoot(document.getElementById('root') as HTMLElement).render(<Seats />)
