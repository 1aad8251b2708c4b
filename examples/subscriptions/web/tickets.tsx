// The support tickets of an organisation. Each row has a live answer of its own, and all of them share one request.
import { useAnswer, useCommand } from 'glyn-node/react'
import { type SyntheticEvent, useState } from 'react'
import { Card, Problem } from './card.tsx'
import { glyn, type Membership, portal, ticket } from './glyn.ts'

export function Tickets({ org, role, userId }: Membership & { userId: string }) {
  const [page, setPage] = useState(0)
  const tickets = useAnswer(glyn, portal, 'tickets', { org, page })
  const { ids = [], hasMore = false } = tickets.answer ?? {}
  return (
    <Card title="Support tickets" of={tickets} top={<NewTicket org={org} onOpened={() => setPage(0)} />}>
      {ids.length === 0 && <p className="note">There are no tickets yet.</p>}
      <ul>
        {ids.map(id => (
          <Ticket key={id} org={org} role={role} userId={userId} id={id} />
        ))}
      </ul>
      {(page > 0 || hasMore) && (
        <nav className="choices" aria-label="Pages of tickets">
          <span className="note">Page {page + 1}, open tickets first</span>
          {page > 0 && (
            <button type="button" onClick={() => setPage(page - 1)}>
              Previous page
            </button>
          )}
          {hasMore && (
            <button type="button" onClick={() => setPage(page + 1)}>
              Next page
            </button>
          )}
        </nav>
      )}
      {ids.length > 0 && <Download org={org} />}
    </Card>
  )
}

/** A plain link would send no JWT, so the page fetches the file and then saves it. */
function Download({ org }: { org: string }) {
  const [isPending, setPending] = useState(false)
  const [problem, setProblem] = useState<string>()

  async function download() {
    setPending(true)
    setProblem(undefined)
    try {
      const signal = AbortSignal.timeout(60_000)
      const response = await glyn.fetch(`/api/organisations/${encodeURIComponent(org)}/tickets.csv`, {
        signal,
      })
      if (!response.ok) throw new Error(`The server answered ${response.status}.`)
      const href = URL.createObjectURL(await response.blob())
      Object.assign(document.createElement('a'), { href, download: `${org}-tickets.csv` }).click()
      setTimeout(() => URL.revokeObjectURL(href), 60_000)
    } catch (error) {
      console.warn(error)
      setProblem('The download failed. Please try again.')
    } finally {
      setPending(false)
    }
  }

  return (
    <>
      <button type="button" disabled={isPending} onClick={download}>
        Download CSV
      </button>
      <Problem text={problem} />
    </>
  )
}

function NewTicket({ org, onOpened }: { org: string; onOpened: () => void }) {
  const [title, setTitle] = useState('')
  // The hook keeps the new id for retries, so sending the same form again cannot open a second ticket.
  const { send, isPending, rejection, error } = useCommand(glyn, ticket, { idPrefix: `${org}/` })

  async function submit(event: SyntheticEvent) {
    event.preventDefault()
    const outcome = await send({ type: 'Open', data: { title } })
    if (outcome?.type !== 'accepted') return
    // After a lost response the outcome comes late, and the user may have begun the next ticket.
    setTitle(current => (current === title ? '' : current))
    onOpened()
  }

  return (
    <>
      <form onSubmit={submit}>
        <input
          aria-label="Title"
          placeholder="Describe the issue"
          required
          maxLength={80}
          readOnly={isPending}
          value={title}
          onChange={event => setTitle(event.target.value)}
        />
        <button type="submit" className="primary" disabled={isPending}>
          Open ticket
        </button>
      </form>
      <Problem
        text={
          rejection?.code === 'claimed'
            ? 'An open ticket already has this title.'
            : (rejection ?? error)?.message
        }
      />
    </>
  )
}

function Ticket({ org, role, userId, id }: Membership & { userId: string; id: string }) {
  const { answer, error: answerError } = useAnswer(glyn, portal, 'ticket', { org, id })
  const { send, isPending, rejection, error } = useCommand(glyn, ticket, id)
  return (
    <li className={answer?.status}>
      <div>
        <strong>{answer?.title ?? '…'}</strong>
        <small>{answer && `Opened by ${answer.author}`}</small>
      </div>
      {answer?.status === 'closed' && <span className="badge">Closed</span>}
      {answer?.status === 'open' && (role === 'admin' || answer.authorId === userId) && (
        <button
          type="button"
          disabled={isPending}
          onClick={() => send({ type: role === 'admin' ? 'Resolve' : 'Close' })}
        >
          Close
        </button>
      )}
      <Problem text={(rejection ?? error ?? answerError)?.message} />
    </li>
  )
}
