// Tests which modules of the submitting shell become requirements of a job.

import { assert, suite } from '../../../harness.ts'
import { softwareBench } from './software-bench.ts'

const t = suite('modules that were loaded before submission')

for (const [name, prefix, given, modules] of [
  ['a directory with its name', '/site/solver/6', {}, ['solver/6']],
  ['a directory of Spack', '/site/solver-6-x7k2', {}, ['solver/6']],
  ['the directory in its modulefile', '/site/vendor', {}, ['solver/6']],
  ['another directory', '/site/solver/60', {}, []],
  ["the user's directory", '~/solver/6', {}, []],
  ['a default module', '/site/solver/6', { LMOD_SYSTEM_DEFAULT_MODULES: 'solver' }, []],
  ["the user's module", '/site/solver/6', { _LMFILES_: '/site/m/gcc:~/m/solver' }, []],
] as const) {
  t(`a program of ${name} ${modules.length > 0 ? 'requires the' : 'requires no'} module`, (ctx) => {
    const program = `${prefix}/bin/solver`
    const bench = softwareBench(ctx, {
      [program]: '#!/bin/sh\n',
      '/site/m/solver': '#%Module\nset root /site/vendor\nprepend-path PATH $root/bin\n',
    })
    const found = bench.find('solver', {
      PATH: `${prefix}/bin:/usr/bin`,
      LOADEDMODULES: 'gcc/9:solver/6',
      _LMFILES_: '/site/m/gcc:/site/m/solver',
      ...given,
    })
    assert.equal([found.modules, found.paths], [modules, modules.length > 0 ? [] : [program]])
  })
}
