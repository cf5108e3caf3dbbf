// Parses the body of `POST /v1/jobs`, which has three forms: a signed job alone; a JSON object with
// the signed job, a signed request that sets the owner's constraints, and the job's secrets; or a
// script for the daemon to sign [API-1]. Only the last form is in the OpenAPI document.

import * as v from 'valibot'
import { documented, schemaOf } from '../../../protocol/base/json-schema.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import {
  custom,
  integer,
  optional,
  record,
  selected,
  shaped,
  text,
  type Shape,
  type Shaped,
} from '../../../protocol/base/shape.ts'
import { secretsShape } from '../../../protocol/rules/jobs/data/secrets.ts'
import { jobNoteBytesMax } from '../../../protocol/rules/jobs/job.ts'
import { requestBytesMax } from '../../../protocol/rules/jobs/request.ts'
import { privateVariablesBytesMax } from '../../../protocol/rules/jobs/users/as-owner.ts'
import { json, noteOr, type Encoded, type ParamsParser } from '../params.ts'
import { scriptRequestShape, type ScriptRequest } from './script-request.ts'

/** Its errors do not quote the value. */
function unquoted<T>(shape: Shape<T>, takes: string): Shape<T> {
  return custom(
    () =>
      v.pipe(
        v.custom((value) => shaped(shape, value).ok, `expected ${takes}, got an invalid value`),
        shape.schema(),
      ),
    takes,
  )
}

const signedShape = record({
  job: text(),
  alter: optional(text({ bytesMax: requestBytesMax })),
  secrets: optional(unquoted(secretsShape, 'a list of secrets')),
  /** Has no effect: every job gets a number. */
  numbered: optional(integer({ min: 1, max: 1 })),
  variables: optional(unquoted(text({ bytesMax: privateVariablesBytesMax }), 'shell code')),
})

type Submission = Shaped<typeof signedShape> | ScriptRequest

const eitherShape = documented(
  selected<Submission>((value) => {
    const isSigned =
      typeof value === 'object' &&
      value !== null &&
      Object.keys(signedShape.fields).some((key) => key in value)
    return isSigned ? signedShape : scriptRequestShape
  }),
  () => schemaOf(scriptRequestShape),
)

const body = noteOr(jobNoteBytesMax, json(eitherShape, limits.apiBodyBytes))

export const submission: ParamsParser<Submission, { body: string | Encoded<Submission> }> = {
  ...body,
  bodyKeys: [signedShape, scriptRequestShape].flatMap(({ fields }) => Object.keys(fields)),
  read(parameters, bytes) {
    const read = body.read(parameters, bytes)
    if (!read.ok) return read
    return ok('note' in read.value ? { job: read.value.note } : read.value)
  },
}
