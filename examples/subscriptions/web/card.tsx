// A section of the page that shows a live answer, and says when that answer is missing or out of date.
import type { AnswerState } from 'glyn-node/react'
import type { ReactNode } from 'react'

export function Card({
  title,
  of,
  children,
}: {
  title: string
  of: AnswerState<unknown>
  children: ReactNode
}) {
  const { answer, error, isStale } = of
  return (
    <section className="card" aria-label={title}>
      <h2>
        {title}
        <span role="status">{isStale && <span className="badge warning">Out of date</span>}</span>
      </h2>
      <Problem text={error && `This section cannot be loaded (${error.code}). The page keeps trying.`} />
      {answer !== undefined ? children : !error && <p className="note">Loading…</p>}
    </section>
  )
}

export const Problem = ({ text }: { text: string | undefined }) =>
  text && (
    <p className="problem" role="alert">
      {text}
    </p>
  )
