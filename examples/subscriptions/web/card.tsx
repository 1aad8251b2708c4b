// A section of the page that shows a live answer, and says when that answer is missing or out of date.
import type { AnswerState, CommandState } from 'glyn-node/react'
import type { ReactNode } from 'react'

export function Card({
  title,
  of,
  top,
  children,
}: {
  title: string
  of: AnswerState<unknown>
  /** Stays while the answer loads, so a form keeps its input. */
  top?: ReactNode
  children: ReactNode
}) {
  const { answer, error, isStale } = of
  return (
    <section className="card" aria-label={title}>
      <h2>
        {title}
        <span role="status">{isStale && <span className="badge warning">Out of date</span>}</span>
      </h2>
      {top}
      <Problem text={error?.message} />
      {answer !== undefined ? children : !error && <p className="note">Loading…</p>}
    </section>
  )
}

/** After a lost response, the hook retries automatically, and clears its error when the outcome is known. */
export const CommandProblem = ({ of }: { of: CommandState }) => (
  <Problem text={(of.rejection ?? of.error)?.message} />
)

export const Problem = ({ text }: { text: string | undefined }) =>
  text && (
    <p className="problem" role="alert">
      {text}
    </p>
  )
