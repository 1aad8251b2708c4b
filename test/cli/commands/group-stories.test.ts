// `story` and `explain` for the members of a group.
import t from 'tap'
import { defineAggregate, reject } from '../../../src/index.ts'
import { createServedWorld } from '../../support/served-world.ts'

const common = { emptyState: {}, apply: state => state }
const student = defineAggregate({
  ...common,
  type: 'student',
  grouped: 'academy',
  handle: () => ({ type: 'CourseTaken', data: {} }),
})
const course = defineAggregate({
  ...common,
  type: 'course',
  grouped: 'academy',
  handle(_state, { data: { students } }, { group }) {
    for (const id of students) group.execute('student', id, { type: 'Take', data: {} })
    return { type: 'Enrolled', data: {} }
  },
})
const order = defineAggregate({
  ...common,
  type: 'order',
  grouped: true,
  handle: () => reject('closed', 'the shop is closed'),
})

t.test('a story shows whole commands, and explain names the group', async t => {
  const { start, cli, advance } = await createServedWorld(t)
  const node = await start('data', { partitions: 2, aggregates: [student, course, order] })
  const enrol = (id: string, students: readonly string[]) =>
    node.execute('course', id, { type: 'Enrol', data: { students } }, { commandId: 'reused' })
  await enrol('art', ['zoe'])
  await enrol('maths', ['ann', 'bob'])
  await enrol('music', ['cyd'])
  for (const name of ['course/maths', 'student/ann', 'student/bob/1'])
    t.same(
      (await node.story(name)).boxes.map(({ id }) => id).sort(),
      ['course/maths/1', 'student/ann/1', 'student/bob/1'],
      name,
    )

  const { out } = await cli('explain course maths')
  t.match(out, /\ngroup +academy\npartition +\d of 2, by the hash of its group\n/)
  t.match(out, /No command was refused since 2\d{3}-/)

  const times = []
  for (let count = 0; count < 7; count += 1) {
    await advance(1000)
    await node.execute('order', 'acme/r-1', { type: 'Place', data: {} })
    times.push((await node.explain('order', 'acme/r-1')).refusals[0]?.time)
  }
  t.match(
    await node.explain('order', 'acme/r-1'),
    { group: 'acme', refusalsSince: times[2] },
    'only five are kept',
  )
  t.match(await cli('story order acme/r-1'), { code: 0, out: /the shop is closed/ })
  t.match((await cli('story order acme/r-2')).err, /"order\/acme\/r-2"; check the type and the id/)
})
