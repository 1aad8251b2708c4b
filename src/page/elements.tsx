// Shared components: messages, aggregate links, action state and the confirmation dialog.
import type { ComponentChildren, JSX, RefObject } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { AggregateKey } from '../core/aggregate/command.ts'
import { CallError } from './calls.ts'
import { formatFullTime, formatTime } from './format.ts'
import { hrefOfAggregate } from './routes.ts'
import type { Rectangle } from './story-layout.ts'

export const AggregateLink = ({ aggregate }: { readonly aggregate: AggregateKey }): JSX.Element => (
  <a href={hrefOfAggregate(aggregate)}>
    {aggregate.type}/{aggregate.id}
  </a>
)

export const Time = ({ time }: { readonly time: string }): JSX.Element => (
  <time dateTime={time} title={formatFullTime(time)}>
    {formatTime(time)}
  </time>
)

export function Failure({ error }: { readonly error: CallError }): JSX.Element {
  return (
    <p class="failure" role="alert">
      {error.message}
      {error.code !== null && <span class="dim"> ({error.code})</span>}
    </p>
  )
}

export function Section(props: {
  readonly title: string
  readonly about?: ComponentChildren
  readonly id: string
  readonly wide?: boolean
  readonly children: ComponentChildren
}): JSX.Element {
  return (
    <section aria-labelledby={props.id} class={props.wide === true ? 'wide' : ''}>
      <div class="title">
        <h2 id={props.id}>{props.title}</h2>
        {props.about !== undefined && <p class="dim">{props.about}</p>}
      </div>
      {props.children}
    </section>
  )
}

interface Question {
  readonly title: string
  readonly text: string
  /** The label of the confirm button. */
  readonly action: string
}

let ask: (question: Question) => Promise<boolean> = async () => false

/** Asks the user to confirm an irreversible action. */
export const confirm = (question: Question): Promise<boolean> => ask(question)

/** The confirmation dialog. Render it once per page. */
export function Confirmation(): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  const [open, setOpen] = useState<(Question & { readonly answer: (isYes: boolean) => void }) | null>(null)
  useEffect(() => {
    ask = question => new Promise(answer => setOpen({ ...question, answer }))
  }, [])
  useEffect(() => {
    if (open !== null) dialog.current?.showModal()
  }, [open])
  const close = (isYes: boolean): void => {
    open?.answer(isYes)
    setOpen(null)
    dialog.current?.close()
  }
  return (
    <dialog ref={dialog} aria-labelledby="question" onCancel={() => close(false)}>
      <h2 id="question">{open?.title}</h2>
      <p>{open?.text}</p>
      <div class="buttons">
        <button type="button" onClick={() => close(false)}>
          Cancel
        </button>
        <button type="button" class="danger" onClick={() => close(true)}>
          {open?.action}
        </button>
      </div>
    </dialog>
  )
}

/** The state of a button's action. Its result is shown beside the button, and announced to screen readers. */
export interface Doing {
  readonly isBusy: boolean
  readonly said: JSX.Element | null
  /** `work` returns the message to show. */
  readonly run: (work: () => Promise<string>) => Promise<void>
}

export function useDoing(): Doing {
  const [isBusy, setBusy] = useState(false)
  const [said, setSaid] = useState<string | CallError>('')
  return {
    isBusy,
    said:
      said instanceof CallError ? (
        <Failure error={said} />
      ) : (
        <p class="said" role="status">
          {said}
        </p>
      ),
    async run(work) {
      setBusy(true)
      try {
        setSaid(await work())
      } catch (error) {
        setSaid(error instanceof CallError ? error : new CallError(null, String(error)))
      } finally {
        setBusy(false)
      }
    },
  }
}

/**
 * Measures the `data-box` elements relative to their grid, for drawing lines between them. A change of `content`
 * measures them again.
 */
export function useRectangles(content: unknown): {
  readonly grid: RefObject<HTMLDivElement | null>
  readonly rectangles: ReadonlyMap<string, Rectangle>
} {
  const grid = useRef<HTMLDivElement>(null)
  const [rectangles, setRectangles] = useState<ReadonlyMap<string, Rectangle>>(new Map())
  useLayoutEffect(() => {
    const element = grid.current
    if (element === null) return
    const measure = (): void => {
      const own = element.getBoundingClientRect()
      const boxes = [...element.querySelectorAll<HTMLElement>('[data-box]')].map(box => {
        const { left, top, width, height } = box.getBoundingClientRect()
        const rectangle = { left: left - own.left, top: top - own.top, width, height }
        return [box.dataset['box'] ?? '', rectangle] as const
      })
      setRectangles(new Map(boxes))
    }
    const observer = new ResizeObserver(measure)
    observer.observe(element)
    return () => observer.disconnect()
  }, [content])
  return { grid, rectangles }
}
