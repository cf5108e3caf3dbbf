// Fuzzes the parsers of ticket messages, of login files, and of responses from S3 servers and registries.

import { DataError } from '../../node/data/interface.ts'
import { parseAwsFile } from '../../node/data/logins/aws-files.ts'
import { parseLoginFile } from '../../node/data/logins/registry-login.ts'
import { parseChallenge, parseToken } from '../../node/data/registry-token.ts'
import { parseImageReference, parseManifest } from '../../node/data/registry.ts'
import { parseListing } from '../../node/data/s3.ts'
import { retryAfterMsOf } from '../../node/data/status.ts'
import type { TrancheId } from '../../protocol/base/ids.ts'
import {
  decodeTicketRequest,
  decodeTicketResponse,
  encodeTicketRequest,
  encodeTicketResponse,
  isTicketRequest,
} from '../../protocol/rules/jobs/data/tickets.ts'
import { requireThat, onlyThrows, same } from './require-that.ts'
import type { Target } from './target.ts'

const digest = `sha256:${'a'.repeat(64)}`
const descriptor = { mediaType: 'application/vnd.oci.image.layer.v1.tar', digest, size: 1 }

const isDataError = (error: unknown): boolean => error instanceof DataError

function target(name: string, seeds: readonly string[], check: Target['check']): Target {
  return { name, cost: 1, seeds: () => seeds, check }
}

export function ticketTargets(): Target[] {
  const request = encodeTicketRequest({
    tranche: 'a'.repeat(16) as TrancheId,
    items: [
      { kind: 'read', url: 'https://data.example/a', secret: 's3' },
      { kind: 'write', task: 1, path: 'a/b', operation: 'upload_part', upload_id: 'u', part: 2 },
    ],
  })
  const response = encodeTicketResponse({
    kind: 'grants',
    grants: [
      { kind: 'ticket', query: 'a=b', authorization: 'Bearer t', valid_ms: 1 },
      { kind: 'denied', detail: 'no' },
    ],
  })
  const listing =
    '<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>a' +
    '</NextContinuationToken><Contents><Key>a&amp;&#x1F600;</Key><Size>1</Size>' +
    '<ETag>&#34;e&#34;</ETag></Contents></ListBucketResult>'
  const manifests = [
    { config: descriptor, layers: [descriptor] },
    { manifests: [{ ...descriptor, platform: { os: 'linux', architecture: 'amd64' } }] },
  ].map((document) => JSON.stringify(document))
  return [
    target('ticket-request', [request], (input) => {
      const parsed = decodeTicketRequest(input)
      if (parsed.ok && isTicketRequest(input)) same(encodeTicketRequest(parsed.value), input)
    }),
    target('ticket-response', [response], (input) => {
      const parsed = decodeTicketResponse(input)
      if (parsed.ok) same(encodeTicketResponse(parsed.value), input)
    }),
    target('aws-file', ['# a\n[profile "a b"]\nregion: r\ns3 =\n  endpoint_url = u\n'], (input) => {
      onlyThrows(() => parseAwsFile(input, 'config'), isDataError)
    }),
    target('registry-logins', ['{"auths":{"a":{"auth":"YTpi"}},"credsStore":"pass"}'], (input) => {
      const file = onlyThrows(() => parseLoginFile(input, 'config.json'), isDataError)
      requireThat(!file?.credsStore.includes('/'), 'a helper is not a path')
    }),
    target('retry-after', ['120', 'Sun, 06 Nov 1994 08:49:37 GMT'], (input) => {
      const waitMs = retryAfterMsOf({ 'retry-after': input }) ?? 0
      requireThat(Number.isSafeInteger(waitMs) && waitMs >= 0, 'a wait is a natural number')
    }),
    target('s3-listing', [listing], (input) => void parseListing(input)),
    target('image-manifest', manifests, (input) => void parseManifest(input)),
    target('image-reference', [`docker://i.example:5000/a/b-c:1@${digest}`], (input) => {
      const reference = onlyThrows(() => parseImageReference(input), isDataError)
      const url = reference && `${reference.origin}/v2/${reference.repository}`
      requireThat(
        url === undefined || new URL(url).href === url,
        'a reference yields a normalized URL',
      )
    }),
    target('registry-challenge', ['Bearer realm="https://t.example/a",service=s'], (input) => {
      const challenge = parseChallenge(input)
      const isValid =
        challenge?.kind !== 'bearer' || /^https?:$/.test(new URL(challenge.realm).protocol)
      requireThat(isValid, 'a token service has an HTTP URL')
    }),
    target('registry-token', ['{"token":"t","expires_in":60}'], (input) => {
      requireThat(/^[!-~]+$/.test(parseToken(input)?.token ?? '-'), 'a token is valid in a header')
    }),
  ]
}
