// Builds and stores input trees for clients that cannot encode a manifest: browsers and programs.

import type { TreeResponse } from '../../../protocol/api/drafts.ts'
import { ok, type Outcome } from '../../../protocol/base/outcome.ts'
import {
  describeStageRefusal,
  manifestOf,
  packedSizeOf,
  packTree,
  type Manifest,
  type PackedTree,
} from '../../../protocol/rules/jobs/manifest.ts'
import { refused, type ApiRefusal, type Reply } from '../../http/refusal.ts'
import { stagingRefusal } from '../../loop/refusals.ts'
import type { Uploader, Uploads } from '../uploads.ts'

export interface InputTree {
  /** '' for a job without inputs. */
  readonly treeHash: string
  readonly manifest: Manifest
  /** The chunks that are still to be stored. */
  readonly chunks: PackedTree['chunks']
}

export function inputTreeOf(found: Manifest): Outcome<InputTree, ApiRefusal> {
  const manifest = manifestOf(found)
  if (!manifest.ok) return refused('malformed', describeStageRefusal(manifest.refusal))
  const packed = packTree(manifest.value)
  if (!packed.ok) return refused('malformed', describeStageRefusal(packed.refusal))
  return ok({ ...packed.value, manifest: manifest.value })
}

export async function storeInputTree(
  uploads: Uploads,
  uploader: Uploader,
  { treeHash, manifest, chunks }: InputTree,
): Reply<TreeResponse> {
  try {
    for (const { hash, bytes } of chunks) await uploads.put(uploader, hash, bytes)
  } catch (error) {
    return stagingRefusal(error)
  }
  return ok({ treeHash, sizeBytes: packedSizeOf(manifest) })
}
