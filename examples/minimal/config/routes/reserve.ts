// Turns a visitor's request into a command.
import { defineRoute } from 'glyn-node'
import { z } from 'glyn-node/zod'
import show, { reservation } from '../aggregates/show.ts'

const body = reservation.extend({ visitor: z.string().regex(/^[\w-]{16,64}$/) })

export default defineRoute({
  method: 'POST',
  path: '/api/reservations',
  access: 'anyone',
  async handle(request, { asApplication }) {
    const { data, error } = body.safeParse(await request.json().catch(() => undefined))
    if (error) return new Response(z.prettifyError(error), { status: 400 })

    // If a visitor asks for the same seat again, the command has the same id, and gets the outcome of the first.
    const { seat, visitor } = data
    const options = { commandId: `${visitor}/${seat}`, retry: true }
    // `asApplication` may send any command, so the route chooses the show and the command itself.
    const outcome = await asApplication.execute(
      show,
      'premiere',
      { type: 'Reserve', data: { seat } },
      options,
    )
    if (outcome.type === 'rejected') return new Response(outcome.message, { status: 409 })
    return new Response(`Seat ${seat} is yours.`)
  },
})
