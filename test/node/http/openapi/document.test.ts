// Tests that the OpenAPI document is valid and complete, and keeps its recorded guarantees.

import { Validator } from '@seriousme/openapi-schema-validator'
import { endpoints } from '../../../../node/api/endpoints/table.ts'
import { openApiDocument, type OpenApiDocument } from '../../../../node/http/openapi/document.ts'
import { operations } from '../../../../node/http/openapi/operations.ts'
import { assert, suite } from '../../../harness.ts'
import { guaranteesOf, recordedGuarantees } from '../../../released/stable-api.ts'
import { operationAt, responseViolations } from './conformance.ts'

const t = suite('the OpenAPI document')

const text = JSON.stringify(openApiDocument(endpoints))
const document = JSON.parse(text) as OpenApiDocument
const edited = (from: string, to: string) =>
  JSON.parse(text.replaceAll(from, to)) as OpenApiDocument

t('[API-2] a validator accepts it as OpenAPI 3.1', async () => {
  const validator = new Validator()
  assert.equal(await validator.validate(JSON.parse(text)), { valid: true })
  assert.equal(validator.version, '3.1')
  assert.equal((await validator.validate(edited('schemas/Task"', 'schemas/Gone"'))).valid, false)
})

t('[API-2] every operation has one endpoint, and every parameter a description', () => {
  const all = Object.values(document.paths).flatMap((item) => Object.values(item))
  assert.equal(all.map((one) => one.operationId).toSorted(), Object.keys(operations).toSorted())
  for (const { path, stable, parameters } of endpoints) {
    if (stable)
      assert.equal(Object.keys(stable.parameters ?? {}).toSorted(), parameters.toSorted(), path)
  }
})

t('[API-2] within /v1, responses only gain fields and requests gain only optional ones', () => {
  const broken = (current: OpenApiDocument): string[] => {
    const kept = new Set(guaranteesOf(current))
    return recordedGuarantees().filter((line) => !kept.has(line))
  }
  assert.equal(broken(document), [])
  assert.equal(broken(edited('"exitCode"', '"code"')), ['Task.exitCode: int64'])
  assert.equal(broken(edited('"required":["rows"]', '"required":[]')), ['TaskPage: has rows'])
  assert.equal(broken(edited('"required":["script"]', '"required":["script","nonce"]')), [
    'submitJob body: requires [script]',
  ])
})

t(
  '[API-2] the response validator of the tests finds missing, mistyped and undocumented fields',
  () => {
    const operation = operationAt(document, 'GET', '/v1/jobs/3db7/tasks?limit=1')!
    const row = { task: 0, state: 'done', site: 'a.example', contract: '' }
    assert.equal(responseViolations(document, operation, 200, { rows: [row] }), [])
    const wrong = { rows: [{ task: 0.5, state: 'gone', site: '', extra: 1 }] }
    assert.equal(responseViolations(document, operation, 200, wrong), [
      'response.rows[0].contract: missing',
      'response.rows[0].task: unexpected 0.5',
      'response.rows[0].state: unexpected "gone"',
      'response.rows[0].extra: not in the schema',
    ])
  },
)
