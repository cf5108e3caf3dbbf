// The simulator with a planted bug, as one file: it loads ten times as fast as the sources. What
// was read for one bug is not read again for the next.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { context } from 'esbuild'
import { edited, mutants, type Mutant } from './mutations.ts'

const root = join(import.meta.dirname, '..', '..', '..')
const planted = new Set(mutants.flatMap(({ edits }) => edits.map(({ file }) => join(root, file))))

export interface Bundler {
  /** Gives the file. */
  bundle(mutant: Mutant): Promise<string>
  close(): Promise<void>
}

/** @param folder where the files are written */
export async function openBundler(folder: string): Promise<Bundler> {
  let edits: Mutant['edits'] = []
  let left = new Set<string>()
  const building = await context({
    entryPoints: [join(import.meta.dirname, 'worker.ts')],
    bundle: true,
    format: 'esm',
    platform: 'node',
    write: false,
    plugins: [
      {
        name: 'planted',
        setup(build) {
          build.onLoad({ filter: /\.ts$/ }, ({ path }) => {
            if (!planted.has(path)) return undefined
            left.delete(path)
            const own = edits.filter(({ file }) => path === join(root, file))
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
      if (left.size > 0) throw new Error(`the simulator does not load ${[...left].join(', ')}`)
      const file = join(folder, `${mutant.name}.mjs`)
      writeFileSync(file, outputFiles[0]!.contents)
      return file
    },
    close: () => building.dispose(),
  }
}
