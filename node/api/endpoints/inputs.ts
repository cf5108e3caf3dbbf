// Local API endpoints that a client uses before it submits a job: the site's default options, and
// the upload of input chunks.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { bundleBytesMax, decodeBundle } from '../../../protocol/api/chunk-bundle.ts'
import { sha256Hex } from '../../../protocol/base/crypto.ts'
import { limits } from '../../../protocol/base/limits.ts'
import { ok } from '../../../protocol/base/outcome.ts'
import { hash, list, record } from '../../../protocol/base/shape.ts'
import { siteDefaultsFile } from '../../../protocol/scripts/site-defaults.ts'
import { operations } from '../../http/openapi/operations.ts'
import { bytes, json, noParams } from '../../http/params.ts'
import { refused } from '../../http/refusal.ts'
import { stagingRefusal } from '../../loop/refusals.ts'
import { codeOf } from '../../system/failure.ts'
import { uploaderOf } from '../uploads.ts'
import { endpoint } from './endpoint.ts'

export const inputEndpoints = [
  /** For commands that cannot read the data directory [GATE-4]. */
  endpoint(
    'GET /v1/defaults',
    { socket: 'user', browser: 'none', remote: 'read' },
    noParams,
    async ({ directory }) => {
      try {
        return ok({ text: await readFile(join(directory, siteDefaultsFile), 'utf8') })
      } catch (error) {
        const code = codeOf(error)
        return code === 'ENOENT'
          ? ok({ text: '' })
          : refused('internal', `the daemon cannot read the site's ${siteDefaultsFile} (${code})`)
      }
    },
  ),

  /** Returns the hashes of the chunks that the caller must upload. */
  endpoint(
    'POST /v1/chunks/missing',
    { socket: 'user', browser: 'user', remote: 'submit', stable: operations.findMissingChunks },
    json(record({ hashes: list(hash(), { max: limits.filesPerManifest }) }), limits.apiBodyBytes),
    async ({ uploads }, { hashes }, caller) => {
      const uploader = uploaderOf(caller)
      const missing = await uploads.missing(uploader, hashes)
      if (caller.via === 'socket' && missing.length === 0) return ok({ missing })
      return ok({ missing, bytesFree: uploads.bytesFree(uploader) })
    },
  ),

  /** Uploads several small chunks as one bundle (chunk-bundle.ts). */
  endpoint(
    'PUT /v1/chunks',
    { socket: 'user', browser: 'user', remote: 'submit' },
    bytes(bundleBytesMax),
    async ({ uploads }, params, caller) => {
      const all = decodeBundle(params.bytes)
      if (!all) {
        return refused(
          'malformed',
          'invalid bundle: expected small chunks, each prefixed with its length',
        )
      }
      const uploader = uploaderOf(caller)
      return Promise.all(all.map((one) => uploads.put(uploader, sha256Hex(one), one))).then(
        () => ok(undefined),
        stagingRefusal,
      )
    },
  ),

  /** Returns `malformed` unless the body has this hash. */
  endpoint(
    'PUT /v1/chunks/:hash',
    { socket: 'user', browser: 'user', remote: 'submit', stable: operations.uploadChunk },
    bytes(limits.chunkBytes),
    async ({ uploads }, params, caller) =>
      uploads
        .put(uploaderOf(caller), params.hash, params.bytes)
        .then(() => ok(undefined), stagingRefusal),
  ),
]
