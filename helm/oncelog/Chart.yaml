apiVersion: v2
name: oncelog
description: A Kafka-protocol broker in one binary, built for exactly-once transactions
type: application
version: 0.8.0-dev
appVersion: 0.8.0-dev
# The suffix lets versions like 1.31.2-gke.100 match.
kubeVersion: ">=1.28.0-0"
keywords: [kafka, transactions, exactly-once, streaming, broker]
icon: data:image/svg+xml;base64,PHN2ZyB4bWxucz0iaHR0cDovL3d3dy53My5vcmcvMjAwMC9zdmciIHZpZXdCb3g9IjAgMCA2NCA2NCI+PHJlY3Qgd2lkdGg9IjY0IiBoZWlnaHQ9IjY0IiByeD0iMTIiIGZpbGw9IiMxZjI5MzciLz48cGF0aCBkPSJNMTQgMjBoMzZNMTQgMzJoMjRNMTQgNDRoMzYiIHN0cm9rZT0iI2U1ZTdlYiIgc3Ryb2tlLXdpZHRoPSI1IiBzdHJva2UtbGluZWNhcD0icm91bmQiLz48Y2lyY2xlIGN4PSI0OCIgY3k9IjMyIiByPSI1IiBmaWxsPSIjMzRkMzk5Ii8+PC9zdmc+
annotations:
  artifacthub.io/license: Apache-2.0
  artifacthub.io/category: streaming-messaging
  artifacthub.io/images: |
    - name: oncelog
      image: oncelog:0.8.0-dev
