// Marten's habits: an `apply` that mutates lists, several events from one command, commands without events, and a
// projection that follows each hero across quests.
import { defineAggregate, defineQuery, reject } from '../../../src/index.ts'
import { type Application, call } from '../application.ts'

const quest = defineAggregate({
  type: 'quest',
  emptyState: { members: [], visits: {} },
  handle(state, { type, data }) {
    if (type === 'Start')
      return [
        { type: 'Started', data: {} },
        { type: 'Joined', data },
      ]
    if (state.isOver) return reject('over', 'the quest has ended')
    if (type === 'End') return { type: 'Ended', data: { heroes: state.members } }
    if (type === 'Travel') return { type: 'Arrived', data }
    const heroes = data.heroes.filter(hero => state.members.includes(hero) === (type === 'Leave'))
    return heroes.length === 0 ? [] : { type: type === 'Join' ? 'Joined' : 'Left', data: { heroes } }
  },
  apply(state, { type, data }) {
    // The first party is the event's own list, which later events then mutate.
    if (type === 'Joined' && state.members.length === 0) state.members = data.heroes
    else if (type === 'Joined') state.members.push(...data.heroes)
    if (type === 'Left') for (const hero of data.heroes) state.members.splice(state.members.indexOf(hero), 1)
    if (type === 'Arrived') state.visits[data.place] = (state.visits[data.place] ?? 0) + 1
    if (type === 'Ended') state.isOver = true
    state.members.sort()
    return state
  },
})

const heroes = defineQuery({
  name: 'heroes',
  filter: { aggregates: [quest] },
  init: db =>
    db.exec(
      'create table if not exists heroes (name text primary key, quest text, since text, journey text)',
    ),
  handle(id, events, { db }) {
    const join = db.prepare(`
      insert into heroes values (?, ?, ?, '')
      on conflict do update set quest = excluded.quest, since = excluded.since`)
    const leave = db.prepare('update heroes set quest = null where name = ? and quest = ?')
    const arrive = db.prepare("update heroes set journey = journey || ' ' || ? where quest = ?")
    for (const { type, data, time } of events) {
      if (type === 'Arrived') arrive.run(data.place, id)
      if (type === 'Joined') for (const hero of data.heroes) join.run(hero, id, time)
      if (type === 'Left' || type === 'Ended') for (const hero of data.heroes) leave.run(hero, id)
    }
  },
  answer: { all: db => db.prepare('select * from heroes order by name').all() },
})

export const questParty: Application = {
  aggregates: [quest],
  queries: [heroes],
  processes: [],
  *round(dice, round) {
    const ids = [1, 2, 3].map(number => `quest-${round}-${number}`)
    const some = () => ['Wren', 'Ida', 'Tam', 'Bo', 'Oda'].filter(() => dice.chance(0.4))
    for (const id of ids) yield call(quest, id, 'Start', { heroes: some() })
    for (let turn = 0; turn < 16; turn += 1) {
      const type = dice.chance(0.08) ? 'End' : dice.pick(['Join', 'Leave', 'Travel'])
      const data = type === 'Travel' ? { place: dice.pick(['ford', 'mill', 'peak']) } : { heroes: some() }
      yield call(quest, dice.pick(ids), type, data)
    }
  },
}
