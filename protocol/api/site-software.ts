// Types of the local API for the software that a site exports.

import type { Hash } from '../base/ids.ts'

export interface SiteLayerRequest {
  /** A real path in `data.export_software`, or `systemLayerPath`. */
  readonly path: string
  /** In `modulefiles`, a stand-in replaces each file that must not leave. */
  readonly content: 'installation' | 'modulefiles' | 'system'
  /** The client has seen a change at this time, so an earlier listing is outdated. */
  readonly changedEpochMs?: number
}

export interface SiteLayer extends Pick<SiteLayerRequest, 'path' | 'content'> {
  readonly kind: 'directory' | 'file'
  /** Identifies the listed version. */
  readonly key: string
  /** The time before the listing. */
  readonly listedEpochMs: number
  readonly sizeBytes: number
  readonly diskBytes: number
  /** The libraries and loaders outside the layer and the system that its binaries name by a path or find through their RPATH. */
  readonly needed: readonly string[]
  /** The destinations of its links, `#!` lines and wrappers outside the layer and the system. */
  readonly linked: readonly string[]
  /** Directories whose contents are not sent, such as conda's `pkgs`. */
  readonly omitted: readonly string[]
  /** It contains an MPI library. */
  readonly hasMpi: boolean
  readonly arch?: string
  readonly libc?: string
}

export interface RefusedLayer extends Pick<SiteLayerRequest, 'path'> {
  readonly refusal: 'not_exported' | 'licensed' | 'unreadable' | 'too_large'
  /** A clause that follows the path. */
  readonly detail: string
}

export interface SiteArchive {
  readonly chunks: readonly Hash[]
  readonly sizeBytes: number
}

/** What the daemon has of a layer so far. */
export interface SiteLayerState {
  readonly layer?: SiteLayer | RefusedLayer
  readonly archive?: SiteArchive
  /** The size of an incomplete archive. */
  readonly packedBytes?: number
}

export interface SiteLayersBody {
  readonly layers: readonly SiteLayerRequest[]
  /** `list` renews expired listings, `find` returns the existing archives, and `pack` creates the others. */
  readonly action: 'list' | 'find' | 'pack'
}

/** What a client must know to send the site's software. */
export interface SoftwarePolicy {
  /** The values of `data.licensed_modules` and `platform.stack`. */
  readonly licensed: readonly string[]
  readonly stack?: string
  /** The real paths at which the licensed modules are installed. */
  readonly licensedPaths: readonly string[]
  /** The daemon is still locating them, so `licensedPaths` has all exported software. */
  readonly isPending?: true
  /** The administrator has published the system layer. */
  readonly hasSystem: boolean
  /** The other sites of the job: all, and those that accept modules or the system, or have the same stack. */
  readonly hosts: Readonly<Record<'all' | 'modules' | 'system' | 'stack', number>>
}
