import t from 'tap'
import { decodeText } from '../../../src/core/text/decode-text.ts'

const text = 'id,name\n1,Ann\n2,Müller\n'

t.test('UTF-8 is read with or without a byte order mark', async t => {
  t.equal(decodeText(Buffer.from(text), 'the table'), text)
  t.equal(decodeText(Buffer.from(`\ufeff${text}`), 'the table'), text)
  t.equal(decodeText(Buffer.from('\ufffd'), 'the table'), '\ufffd', 'a replacement character is valid text')
})

t.test('another encoding is refused with its first bad line, and without quoting the input', async t => {
  const refusal = (line: number) => ({
    code: 'INVALID_ARGUMENT',
    message: new RegExp(`^the table is not UTF-8 text \\(line ${line}\\)(?!.*ller).*save it as UTF-8$`),
  })
  t.throws(() => decodeText(Buffer.from(text, 'latin1'), 'the table'), refusal(3))
  t.throws(() => decodeText(Buffer.from(text.trim(), 'latin1'), 'the table', 11), refusal(13))
  t.throws(() => decodeText(Buffer.from(`\ufeff${text}`, 'utf16le'), 'the table'), refusal(1))
  const ascii = Buffer.from('id,name\n', 'utf16le')
  for (const bytes of [ascii, Buffer.from(ascii).swap16()])
    t.throws(() => decodeText(bytes, 'the table'), refusal(1), 'UTF-16 without a byte order mark')
})
