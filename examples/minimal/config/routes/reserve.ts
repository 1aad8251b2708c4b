// Turns a visitor's request into a command.
import { defineRoute } from 'glyn-node'
import { z } from 'glyn-node/zod'
import show, { reservation } from '../aggregates/show.ts'

export default defineRoute({
  method: 'POST',
  path: '/api/reservations',
  access: 'anyone',
  async handle(request, { asApplication }) {
    const { data, error } = reservation.safeParse(await request.json().catch(() => undefined))
    if (error) return new Response(z.prettifyError(error), { status: 400 })

    // `asApplication` may send any command, so the route chooses the show and the command itself.
    const outcome = await asApplication.execute(show, 'premiere', { type: 'Reserve', data })
    if (outcome.type === 'rejected') return new Response(outcome.message, { status: 409 })
    return new Response(`Seat ${data.seat} is yours.`)
  },
})
