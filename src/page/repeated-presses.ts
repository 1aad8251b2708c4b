// Gives a double click or a repeated key one effect. A node can answer between two presses, so disabling a busy button is
// not enough. Buttons use `aria-disabled`, because a `disabled` one loses the keyboard focus.

/** The usual limit of a double click. */
const repeatMsMax = 500

export function ignoreRepeatedPresses(): void {
  let last: { readonly button: Element; readonly timeMs: number } | undefined

  function isRepeated(button: Element, { detail }: MouseEvent): boolean {
    if (button.closest('.slider') !== null) return false
    if (detail > 0) return detail > 1
    // A key on a button, and Enter in its form, arrive as clicks without a count.
    const isSoon = last?.button === button && Date.now() - last.timeMs < repeatMsMax
    last = { button, timeMs: Date.now() }
    return isSoon
  }

  function onClick(event: MouseEvent): void {
    const button = (event.target as Element).closest('button')
    if (button === null || !(isRepeated(button, event) || button.ariaDisabled === 'true')) return
    event.preventDefault()
    event.stopPropagation()
  }

  addEventListener('click', onClick, { capture: true })
  addEventListener('input', () => {
    last = undefined
  })
  // Holding Enter down would submit a form again and again.
  addEventListener('keydown', event => event.repeat && event.key === 'Enter' && event.preventDefault())
}
