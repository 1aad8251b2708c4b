// Shared components: messages, aggregate links, action state and the confirmation dialog.
import type { ComponentChildren, JSX, RefObject, TargetedSubmitEvent } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { AggregateKey } from '../core/aggregate/command.ts'
import { CallError, toCallError } from './calls.ts'
import { formatFullTime, formatTime, withoutIds } from './format.ts'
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

export const Failure = ({ error }: { readonly error: CallError | null }): JSX.Element | null =>
  error && (
    <p class="failure" role="alert">
      {withoutIds(error.message)}
      {error.code !== null && <span class="dim"> ({error.code})</span>}
    </p>
  )

/** Names the members whose figures a view lacks. */
export const Missing = ({
  silent = [],
}: {
  readonly silent: readonly string[] | undefined
}): JSX.Element | null =>
  silent.length === 0 ? null : <p class="dim wide">Data from {silent.join(', ')} is missing (no response).</p>

/** The titles of a table's columns. Those of numbers come last. */
export const TableHead = ({
  texts,
  numbers,
}: Record<'texts' | 'numbers', readonly string[]>): JSX.Element => (
  <thead>
    <tr>
      {[...texts, ...numbers].map(title => (
        <th key={title} scope="col" class={numbers.includes(title) ? 'number' : ''}>
          {title}
        </th>
      ))}
    </tr>
  </thead>
)

export function Curve({ values }: { readonly values: readonly number[] }): JSX.Element | null {
  if (values.length < 3) return null
  const most = Math.max(1, ...values)
  const line = values.map(
    (value, index) => `${index === 0 ? 'M' : 'L'}${index} ${(19 - (18 * value) / most).toFixed(1)}`,
  )
  return (
    <svg class="curve" viewBox={`0 0 ${values.length - 1} 20`} preserveAspectRatio="none" aria-hidden="true">
      <path d={line.join('')} />
    </svg>
  )
}

/** An input for a name or an id. */
export const NameInput = (props: {
  readonly label: string
  readonly name: string
  readonly defaultValue: string
  readonly required?: boolean
  readonly list?: string
}): JSX.Element => {
  const { label, ...input } = props
  return (
    <label>
      {label}
      <input type="text" {...input} autocomplete="off" autocapitalize="none" spellcheck={false} />
    </label>
  )
}

/** Makes a submit handler, which gets the value of each input by its name. An id may begin or end with a space. */
export const onSubmitted =
  (handle: (read: (name: string) => string) => void) =>
  (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const form = new FormData(event.currentTarget)
    handle(name => String(form.get(name) ?? ''))
  }

/** The field that had the focus in the form that the current rendering has removed. */
let lostFocus: { readonly label: string; readonly index: number } | undefined

/** A form that shows the values in the URL. A new URL replaces it, and its successor takes over the focus. */
export function RouteForm(props: {
  readonly label: string
  readonly class?: string
  readonly onSubmit: (event: TargetedSubmitEvent<HTMLFormElement>) => void
  readonly children: ComponentChildren
}): JSX.Element {
  const { label, ...rest } = props
  const form = useRef<HTMLFormElement>(null)
  useLayoutEffect(() => {
    const fields = form.current?.elements ?? []
    const field = lostFocus?.label === label ? fields[lostFocus.index] : undefined
    if (field instanceof HTMLElement) field.focus()
    if (field instanceof HTMLInputElement) field.select()
    return () => {
      const index = [...fields].indexOf(document.activeElement as Element)
      if (index === -1) return
      lostFocus = { label, index }
      queueMicrotask(() => {
        lostFocus = undefined
      })
    }
  }, [])
  return <form ref={form} aria-label={label} {...rest} />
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
  /** The label of an input that the user must fill in. */
  readonly label?: string
}

/** Resolves with the text that the user has entered, or with null if the user has cancelled. */
let ask: (question: Question) => Promise<string | null> = async () => null

/** Asks the user to confirm an irreversible action. */
export const confirm = async (question: Question): Promise<boolean> => (await ask(question)) !== null

/** Like `confirm`, but also asks for a text. Resolves with null if the user has cancelled. */
export const confirmWithText = (question: Required<Question>): Promise<string | null> => ask(question)

/** The confirmation dialog. Render it once per page. */
export function Confirmation(): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null)
  const [open, setOpen] = useState<(Question & { readonly answer: (text: string | null) => void }) | null>(
    null,
  )
  useEffect(() => {
    ask = question => new Promise(answer => setOpen({ ...question, answer }))
  }, [])
  useEffect(() => {
    if (open !== null) dialog.current?.showModal()
  }, [open])
  const close = (text: string | null): void => {
    open?.answer(text)
    setOpen(null)
    dialog.current?.close()
  }
  return (
    <dialog ref={dialog} aria-labelledby="question" onCancel={() => close(null)}>
      <form onSubmit={onSubmitted(read => close(read('text')))}>
        <h2 id="question">{open?.title}</h2>
        <p>{open?.text}</p>
        {open?.label !== undefined && <NameInput label={open.label} name="text" defaultValue="" required />}
        <div class="buttons">
          <button type="button" onClick={() => close(null)}>
            Cancel
          </button>
          <button type="submit" class="danger">
            {open?.action}
          </button>
        </div>
      </form>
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
      setSaid('')
      // The message stays while the cluster changes, so it says when it was true.
      setSaid(await work().then(text => text && `${text} (${formatTime(Date.now())})`, toCallError))
      setBusy(false)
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
