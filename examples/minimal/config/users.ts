// What every visitor may ask and watch. Visitors send no commands, so changes go through config/routes.
import { defineUsers } from 'glyn-node'
import seats from './queries/seats.ts'

export default defineUsers({
  public: allow => [allow.query(seats, 'list', { show: 'premiere' })],
})
