// Tests markup: all external text is escaped, and documents are well-formed.

import { element, escapeMarkup, render } from '../../../protocol/accounting/markup.ts'
import { assert, suite } from '../../harness.ts'

const t = suite('markup generation and escaping')

t('text and attribute values are escaped', () => {
  assert.equal(escapeMarkup('<a b="c">&\'</a>'), '&lt;a b=&quot;c&quot;&gt;&amp;&#39;&lt;/a&gt;')
  assert.equal(
    render(element('p', { title: '"><script>' }, '<b>')),
    '<p title="&quot;&gt;&lt;script&gt;">&lt;b&gt;</p>\n',
  )
})

t('characters that XML forbids and bidirectional overrides are replaced', () => {
  assert.equal(escapeMarkup('a\u0000b\u202ec\ud800d\uffff'), 'a?b?c\ufffdd?')
})

t('indents elements but not text, and omits undefined attributes and children', () => {
  const tree = element(
    'a',
    { one: 1, two: undefined },
    element('b', {}, 'text'),
    undefined,
    element('c', {}),
    element('br', {}),
  )
  assert.equal(render(tree), '<a one="1">\n  <b>text</b>\n  <c></c>\n  <br/>\n</a>\n')
  assert.equal(
    render(element('p', {}, 'one ', element('b', {}, 'two'), ' three')),
    '<p>one <b>two</b> three</p>\n',
  )
})

t('throws on an invalid element or attribute name', () => {
  for (const name of ['', 'a b', '1a', 'a>', 'a:b:c']) {
    assert.throws(() => render(element(name, {})), /invalid element or attribute name/)
  }
  assert.throws(() => render(element('a', { 'on click': 1 })), /invalid element or attribute name/)
})
