// Provides the keys of a job document with roots of every kind that may leave its home.

import { sha256Hex } from '../../../../protocol/base/crypto.ts'
import type { Layer, Roots } from '../../../../protocol/rules/jobs/roots.ts'

export function layerAt(path: string, kind: Layer['kind'] = 'directory'): Layer {
  return { path, kind, archive: sha256Hex(path), bytes: 2 ** 20 }
}

export const withRoots: { readonly seen_at: string; readonly roots: Roots } = {
  seen_at: '/home/ada/run',
  roots: {
    home: '/home/ada',
    directories: ['/home/ada', '/lustre/ada'],
    hidden: ['/home/ada/.local/out'],
    layers: [layerAt('/home/ada/env'), layerAt('/home/ada/run/ref/a.fa', 'file')],
    links: [{ path: '/scratch/ada', target: '/lustre/ada' }],
    in_place: [],
  },
}
