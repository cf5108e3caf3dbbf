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

/** Files that are sent only if the administrator chooses them. */
export interface SystemChoice {
  /** `foreign` is a package that is not the distribution's; `modified` is a changed file of a package. */
  readonly kind: 'unpackaged' | 'modified' | 'foreign'
  /** The name of the package, or else the path of a file or directory. */
  readonly name: string
  readonly vendor?: string
  readonly files: number
  readonly sizeBytes: number
  /** Choosing a directory above it does not choose it. */
  readonly mayBeLicensed?: true
}

export interface SystemChoices {
  /** The first 1,000 of each kind. */
  readonly listed: readonly SystemChoice[]
  /** The number of all their files, also beyond the list. */
  readonly files: number
}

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
  readonly chosen: SystemChoices
  readonly unchosen: SystemChoices
  /** Why jobs no longer take it along. */
  readonly suspended?: string
}

export type SystemPreview = Omit<SystemLayer, 'key' | 'suspended'>

export interface SystemLayerResponse {
  readonly layer?: SystemLayer
  /** The last preview, until a layer is published or withdrawn. */
  readonly preview?: SystemPreview
  /** The current or last job that packs it, since the daemon started. */
  readonly packing?: ProbeResponse
}
