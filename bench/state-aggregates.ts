// The aggregates of the part `large-states`. The node and the limit run this same code, which does not mutate.

interface Card {
  readonly id: number
  readonly title: string
  readonly votes: number
  readonly tags?: readonly string[]
}

export interface Message {
  readonly type: string
  readonly data: { readonly card: number }
}

/** `Deal` adds a card, and `Vote` counts a vote for one. */
const eventsOf = ({ type, data }: Message, isKnown: () => boolean): readonly Message[] => {
  if (type === 'Deal') return [{ type: 'Dealt', data }]
  return isKnown() ? [{ type: 'Voted', data }] : []
}

type List = { readonly cards: readonly Card[] }

export const list = {
  emptyState: { cards: [] } as List,
  handle: (state: List, command: Message) =>
    eventsOf(command, () => state.cards.some(({ id }) => id === command.data.card)),
  apply: (state: List, { type, data: { card: id } }: Message): List => ({
    ...state,
    cards:
      type === 'Dealt'
        ? [...state.cards, { id, title: `Card ${id}`, votes: 0, tags: ['new'] }]
        : state.cards.map(card => (card.id === id ? { ...card, votes: card.votes + 1 } : card)),
  }),
}

type ById = { readonly cards: Readonly<Record<string, Card>> }

export const map = {
  emptyState: { cards: {} } as ById,
  handle: (state: ById, command: Message) => eventsOf(command, () => `c${command.data.card}` in state.cards),
  apply(state: ById, { data: { card: id } }: Message): ById {
    const votes = (state.cards[`c${id}`]?.votes ?? -1) + 1
    return { ...state, cards: { ...state.cards, [`c${id}`]: { id, title: `Card ${id}`, votes } } }
  },
}
