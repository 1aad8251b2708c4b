// The students of each course, and those who wait for a seat, in the order of their arrival.
import { defineQuery } from 'glyn-node'
import course from '../aggregates/course.ts'

export default defineQuery({
  name: 'roster',
  filter: { aggregates: [course], eventTypes: ['Enrolled', 'Waitlisted', 'Withdrawn'] },
  init(db) {
    db.exec(
      'create table if not exists roster (course text, student text, status text, unique (course, student)) strict',
    )
  },
  handle(id, events, { db }) {
    for (const { type, data } of events) {
      db.prepare('delete from roster where course = ? and student = ?').run(id, data.student)
      if (type !== 'Withdrawn')
        db.prepare('insert into roster values (?, ?, ?)').run(id, data.student, type.toLowerCase())
    }
  },
  answer: {
    all: db => db.prepare('select course, student, status from roster order by course, rowid').all(),
  },
})
