// Defines the request with which a host obtains the token of a job that may submit jobs, the
// home's response [CHILD-2], and the settings that such a job passes on to its children [CHILD-4].

import { decode, encode } from '../../../base/encoding.ts'
import type { TrancheId } from '../../../base/ids.ts'
import {
  hex,
  literal,
  openRecord,
  shaped,
  text,
  trancheId,
  union,
  type Shaped,
} from '../../../base/shape.ts'
import type { JobDocument } from '../job.ts'

const requestPrefix = 'gridnode/task-token\n'
const bytesMax = 4_096

const requestShape = openRecord({ tranche: trancheId() })
const responseShape = union('kind', {
  /** `seed` is the secret of the token's key. */
  token: openRecord({ kind: literal('token'), seed: hex({ bytes: 32 }) }),
  refused: openRecord({ kind: literal('refused'), detail: text({ bytesMax: 1_000 }) }),
})
export type TaskTokenResponse = Shaped<typeof responseShape>

export function isTaskTokenRequest(message: string): boolean {
  return message.startsWith(requestPrefix)
}

export function encodeTaskTokenRequest(tranche: TrancheId): string {
  return requestPrefix + encode({ tranche })
}

export function decodeTaskTokenRequest(message: string): TrancheId | undefined {
  if (!isTaskTokenRequest(message)) return undefined
  const value = decode(message.slice(requestPrefix.length), { bytesMax })
  const read = value.ok ? shaped(requestShape, value.value) : value
  return read.ok ? read.value.tranche : undefined
}

export function encodeTaskTokenResponse(response: TaskTokenResponse): string {
  return encode(response)
}

/** An invalid response becomes a refusal, which does not quote it. */
export function decodeTaskTokenResponse(message: string): TaskTokenResponse {
  const value = decode(message, { bytesMax })
  const read = value.ok ? shaped(responseShape, value.value) : value
  return read.ok ? read.value : { kind: 'refused', detail: 'invalid response' }
}

/** [CHILD-1] A host can read the token, so the owner must name the hosts. */
export const sitesRequired =
  '--may-submit lets the site that runs the job act for you: name it with --sites'

export const inheritedSettings = ['project', 'queue', 'allocation'] as const
export type InheritedSettings = Pick<JobDocument, (typeof inheritedSettings)[number]>

export function inheritedSettingsOf({
  project,
  queue,
  allocation,
}: InheritedSettings): InheritedSettings {
  return {
    ...(project !== undefined && { project }),
    ...(queue !== undefined && { queue }),
    ...(allocation !== undefined && { allocation }),
  }
}

/** Replaces these settings of a child with its parent's. Without a parent, nothing changes. */
export function asChildOf(parent: InheritedSettings | undefined, child: JobDocument): JobDocument {
  if (!parent) return child
  const { project: _project, queue: _queue, allocation: _allocation, ...rest } = child
  return { ...rest, ...inheritedSettingsOf(parent) }
}
