// Defines the secrets that a user passes to the home beside a job [DATA-8]. They are never signed,
// stored in a table, logged or sent to a host: the home derives tickets from them.

import { integer, list, optional, record, text, union, type Shaped } from '../../../base/shape.ts'
import { secretName } from './data-list.ts'
import { originName } from './job-data.ts'

/** Every task of a large array may have its own query. */
export const secretsMax = 50_000
/** The limit for all secrets of a job, as JSON. They share a request with the job. */
export const secretsBytesMax = 6 * 1024 * 1024

const value = text({ bytesMax: 16_384, pattern: /^[ -~]+$/ })
/** A secret is used only for URLs of its origin. */
const common = { name: secretName, origin: originName }

export const secretShape = union('kind', {
  /** A bearer token. */
  token: record({ ...common, token: value }),
  /** The query of a URL, without the leading `?`. */
  query: record({ ...common, query: value }),
  s3: record({
    ...common,
    access_key_id: value,
    secret_access_key: value,
    session_token: optional(value),
    region: text({ bytesMax: 64 }),
    /** Present if the owner of the key accepts the charges of a Requester Pays bucket. */
    requester_pays: optional(integer({ min: 1, max: 1 })),
  }),
  /** The login for a repository of a private registry. Public images need no secret. */
  registry: record({
    ...common,
    repository: text({ bytesMax: 256 }),
    /** `<token>` if the password is an identity token. */
    username: value,
    password: value,
    /** The URL of the token service. Absent: the user has agreed that hosts receive the login. */
    realm: optional(text({ bytesMax: 4_096, pattern: /^https?:\/\/[^/?#@\s]+([/?]\S*)?$/ })),
    service: optional(value),
  }),
})
export type Secret = Shaped<typeof secretShape>

export const secretsShape = list(secretShape, { max: secretsMax })
