// The types of restricted tickets, which the server and `glyn-node/client` share. This file also runs in browsers.

/** What a restricted ticket opens: one answer with fixed parameters, or the events of one aggregate. */
export type TicketScope =
  | {
      readonly type: 'answer'
      readonly query: string
      readonly question: string
      readonly parameters: Readonly<Record<string, unknown>>
    }
  | { readonly type: 'events'; readonly aggregateType: string; readonly aggregateId: string }

/** A restricted ticket, as a node issues it. */
export interface Ticket {
  /** The credential to give to the page. */
  readonly ticket: string
  /** ISO 8601. @format date-time */
  readonly expiresAt: string
}

/** How long a restricted ticket is valid by default: ten minutes. */
export const ticketMsDefault = 600_000
/** A single ticket cannot be revoked, so it is valid for one day at most. */
export const ticketMsMax = 86_400_000
