// Draws a `mermaid` code block. Only a page with a diagram loads Mermaid, from the site itself.
import { useData, withBase } from 'vitepress'
import { defineComponent, h, onMounted, ref, watch } from 'vue'

interface Mermaid {
  initialize(options: object): void
  render(id: string, source: string): Promise<{ svg: string }>
}

let loading: Promise<Mermaid> | undefined
let drawn = 0

function loadMermaid(): Promise<Mermaid> {
  loading ??= new Promise((resolve, reject) => {
    const script = document.createElement('script')
    script.src = withBase('/mermaid.js')
    script.onload = () => resolve(Reflect.get(window, 'mermaid'))
    script.onerror = () => reject(new Error(`${script.src} did not load.`))
    document.head.append(script)
  })
  return loading
}

export const MermaidDiagram = defineComponent({
  props: { source: { type: String, required: true } },
  setup(props) {
    const { isDark } = useData()
    const source = decodeURIComponent(props.source)
    const svg = ref<string>()
    async function draw(): Promise<void> {
      const mermaid = await loadMermaid()
      mermaid.initialize({
        startOnLoad: false,
        securityLevel: 'strict',
        theme: isDark.value ? 'dark' : 'neutral',
      })
      drawn += 1
      svg.value = (await mermaid.render(`diagram-${drawn}`, source)).svg
    }
    onMounted(() => watch(isDark, draw, { immediate: true }))
    // The source is shown until the diagram is drawn, and in a browser without JavaScript.
    return () =>
      svg.value === undefined
        ? h('pre', { class: 'diagram' }, source)
        : h('figure', { class: 'diagram', innerHTML: svg.value })
  },
})
