case: The third failure within the window is told loudly; the next decision plans another try.
scene:
- own: [n3, epoch: 3]
- failed: [n1, epoch: 1]
- failed: [n2, epoch: 2]
- release: [n3, {epoch: 3, cause: 'failed: web-server died'}]
decides: |
  group web: nobody owns it, wanted online: failed 3 times, most recently on n3: web-server died
  group web is failed: failed 3 times, most recently on n3: web-server died (next: clusterctl clear group/web)
