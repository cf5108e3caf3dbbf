// The modules that a script loads, and the warning about sites that do not publish them.

import { loadedModules, moduleWarning } from '../../../protocol/scripts/script-modules.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('modules of a script')

t('are found in the usual forms', () => {
  const cases: readonly (readonly [string, readonly string[]])[] = [
    ['module load gcc/12.2 openmpi', ['gcc', 'openmpi']],
    ['module purge && module add "R/4.3" 2>/dev/null; R -f a.R', ['R']],
    ['module load bwa \\\n  samtools/$VERSION', ['bwa', 'samtools']],
    ['ml purge\nml -intel GROMACS\nml load cuda', ['GROMACS', 'cuda']],
    ['if true; then module load a; fi\nmodule load a/2', ['a']],
    ['# module load old\necho module load x\nmodule load $TOOL\nmodule unload y', []],
  ]
  for (const [script, modules] of cases) assert.equal(loadedModules(script), modules, script)
})

t('the warning names the sites, the modules and a fix that can work', () => {
  const script = 'module load gcc Open-MPI/4'
  const full = { site: 'a.example', attributes: ['software_gcc', 'software_open_mpi'] }
  const partial = { site: 'b.example', attributes: ['software_gcc'] }
  const start =
    "'module load' may fail at b.example, where the published software lacks Open-MPI; use an image (--image), or "
  assert.equal([moduleWarning(script, []), moduleWarning(script, [full])], [undefined, undefined])
  assert.equal(
    moduleWarning(script, [full, partial]),
    `${start}select sites with --require '"open_mpi" in software'`,
  )
  assert.equal(moduleWarning(script, [partial]), `${start}run the job here with --place home`)
})
