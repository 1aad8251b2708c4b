// Draws a type and data, writes the type in each schema library, and compares the verdict on a stored event with a plain model.
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import t from 'tap'
import { judgeStored } from '../../src/core/events/judge-stored.ts'
import { withDefaults } from '../../src/core/events/stored-type/with-defaults.ts'
import { drawnTypes, exampleOf, fitsModel, libraries, nearData } from './drawn-schemas.ts'
import { property } from './property.ts'

const aggregateWith = schema => ({ type: 'account', events: ['Paid'], eventSchemas: { Paid: schema } })
const event = { aggregateType: 'account', type: 'Paid', version: 1 }
const objectionTo = (schema, data) =>
  judgeStored(aggregateWith(schema), { ...event, data: JSON.stringify(data) }, () => undefined)

for (const [name, { write, lacks }] of Object.entries(libraries)) {
  const types = drawnTypes(lacks)
  const verdicts = { fits: 0, misfits: 0 }

  property(
    t,
    `with ${name}, a stored event is a misfit exactly if the model says so`,
    types.chain(type =>
      fc.tuple(fc.constant(type), fc.array(nearData(type), { minLength: 12, maxLength: 12 })),
    ),
    ([type, samples]) => {
      const schema = write(type)
      for (const data of samples) {
        const objection = objectionTo(schema, data)
        verdicts[objection === undefined ? 'fits' : 'misfits'] += 1
        const text = `${JSON.stringify(data)}: ${objection?.reason ?? 'it fits'}`
        assert.equal(objection === undefined, fitsModel(type, data), text)
        assert.notEqual(objection?.misfit, 'upcast-failed', text)
      }
    },
    { runs: 250 },
  )

  t.test(`with ${name}, both verdicts were common`, async t => {
    t.ok(Math.min(verdicts.fits, verdicts.misfits) > (verdicts.fits + verdicts.misfits) / 4, verdicts)
  })

  property(t, `with ${name}, an event that omits its defaults is written with exactly those`, types, type => {
    const data = exampleOf(type, { hasDefaults: false })
    const schema = write(type)
    const written = withDefaults(aggregateWith(schema), { ...event, data })
    assert.equal(objectionTo(schema, written), undefined)
    // Several options of a union may yield the output that a default of zod 4 names.
    if (name === 'zod 4' && /union.*(parsed|encoded|transformed|bigint)/.test(JSON.stringify(type)))
      assert.deepEqual(schema.safeParse(written).data, schema.safeParse(exampleOf(type)).data)
    else assert.deepEqual(written, exampleOf(type))
  })
}
