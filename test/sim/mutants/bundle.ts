// Bundles the simulator with an injected bug into one file, which loads ten times faster than the
// sources. Source files are cached between bugs.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { context } from 'esbuild'
import { edited, type Mutant } from './mutations.ts'

const root = join(import.meta.dirname, '..', '..', '..')

export interface Bundler {
  /** Returns the path of the bundle. */
  bundle(mutant: Mutant): Promise<string>
  close(): Promise<void>
}

/**
 * @param folder where the files are written
 * @param entry the program to bundle; the simulator by default
 */
export async function openBundler(
  folder: string,
  entry = join(import.meta.dirname, 'worker.ts'),
): Promise<Bundler> {
  let edits: Mutant['edits'] = []
  let left = new Set<string>()
  const building = await context({
    entryPoints: [entry],
    bundle: true,
    format: 'esm',
    platform: 'node',
    write: false,
    plugins: [
      {
        name: 'planted',
        setup(build) {
          build.onLoad({ filter: /\.ts$/ }, ({ path }) => {
            const own = edits.filter(({ file }) => path === join(root, file))
            if (own.length === 0) return undefined
            left.delete(path)
            return { contents: own.reduce(edited, readFileSync(path, 'utf8')), loader: 'ts' }
          })
        },
      },
    ],
  })
  return {
    async bundle(mutant) {
      edits = mutant.edits
      left = new Set(edits.map(({ file }) => join(root, file)))
      const { outputFiles } = await building.rebuild()
      if (left.size > 0) throw new Error(`${entry} does not load ${[...left].join(', ')}`)
      const file = join(folder, `${mutant.name}.mjs`)
      writeFileSync(file, outputFiles[0]!.contents)
      return file
    },
    close: () => building.dispose(),
  }
}
