// Parses the body of `POST /v1/jobs`, which has three forms: a signed job alone; a JSON object with
// the signed job, a signed request that sets the owner's constraints, and the job's secrets; or a
// script for the daemon to sign [API-1]. Only the last form is in the OpenAPI document.

import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import {
  integer,
  optional,
  record,
  schemaOf,
  shaped,
  text,
  type Shape,
  type Shaped,
} from '../../../protocol/base/shape.ts'
import { secretsShape, type Secret } from '../../../protocol/rules/jobs/data/secrets.ts'
import { jobNoteBytesMax } from '../../../protocol/rules/jobs/job.ts'
import { requestBytesMax } from '../../../protocol/rules/jobs/request.ts'
import { privateVariablesBytesMax } from '../../../protocol/rules/jobs/users/as-owner.ts'
import { json, noteOr, type Encoded, type ParamsParser } from '../params.ts'
import { scriptRequestShape, type ScriptRequest } from './script-request.ts'

/** Unlike `secretsShape`, its errors do not quote the value. */
const unquotedSecrets: Shape<readonly Secret[]> = {
  takes: 'a list of secrets',
  decode(value, path) {
    const secrets = shaped(secretsShape, value)
    return secrets.ok ? secrets.value : secretsShape.decode('an invalid value', path)
  },
}

const variablesShape = text({ bytesMax: privateVariablesBytesMax })
const unquotedVariables: Shape<string> = {
  takes: 'shell code',
  decode(value, path) {
    const variables = shaped(variablesShape, value)
    return variables.ok ? variables.value : variablesShape.decode(0, path)
  },
}

const signedShape = record({
  job: text(),
  alter: optional(text({ bytesMax: requestBytesMax })),
  secrets: optional(unquotedSecrets),
  /** Has no effect: every job gets a number. */
  numbered: optional(integer({ min: 1, max: 1 })),
  variables: optional(unquotedVariables),
})

type Submission = Shaped<typeof signedShape> | ScriptRequest

const eitherShape: Shape<Submission> = {
  schema: () => schemaOf(scriptRequestShape),
  decode(value, path) {
    const isSigned =
      typeof value === 'object' &&
      value !== null &&
      Object.keys(signedShape.fields).some((key) => key in value)
    return (isSigned ? signedShape : scriptRequestShape).decode(value, path)
  },
}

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
