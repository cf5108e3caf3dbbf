// Types of the local API for the system layer.

import type { ProbeResponse } from './health.ts'

export type OmissionReason =
  | 'unreadable'
  | 'mounted'
  | 'driver'
  | 'scheduler'
  | 'no_export'
  | 'licensed'
  | 'credential'

export interface SystemLayer {
  /** The SHA-256 hash of the uncompressed archive. */
  readonly key: string
  /** The time before the job was submitted. */
  readonly listedEpochMs: number
  readonly node: string
  readonly arch: string
  /** A digest of the packages that dpkg or RPM has installed on the node. */
  readonly packages: string
  readonly entries: number
  readonly sizeBytes: number
  readonly diskBytes: number
  readonly hasMpi: boolean
  /** The first 1,000 paths for each reason. */
  readonly omitted: Readonly<Partial<Record<OmissionReason, readonly string[]>>>
  /** Why jobs no longer take it along. */
  readonly suspended?: string
}

export interface SystemLayerResponse {
  readonly layer?: SystemLayer
  /** The current or last job that packs it, since the daemon started. */
  readonly packing?: ProbeResponse
}
